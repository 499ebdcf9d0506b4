package main

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/bench/beside"
)

// bareCopyVariable makes this program the bare copy's server, and names its directory.
const bareCopyVariable = "OTTLA_BENCH_BARE_COPY"

// bareCopy sends the same 1 MB Produce requests to a broker without followers, and to a process
// that only writes them to a file. The two take turns, and the medians count.
func (c *cluster) bareCopy(ctx context.Context, s size, out *beside.Figures) error {
	if err := errors.Join(c.create(ctx, "large", 1, []int32{1}), c.serves(ctx, 1, "large", 1)); err != nil {
		return err
	}
	b, frame, gigabytes := c.Brokers[0], beside.LargeProduce("large", 0, -1), float64(s.megabytes)/1000
	var broker, bare []float64
	for range 5 {
		unix.Sync()
		before, beforeErr := b.CPU()
		sendErr := sendFrames(b.Addr, frame, s.megabytes, beside.CheckLargeProduce)
		after, afterErr := b.CPU()
		unix.Sync()
		cpu, bareErr := runBareCopy(ctx, filepath.Dir(b.Data), frame, s.megabytes)
		if err := errors.Join(beforeErr, sendErr, afterErr, bareErr); err != nil {
			return err
		}
		broker, bare = append(broker, (after-before).Seconds()/gigabytes), append(bare, cpu.Seconds()/gigabytes)
	}
	out.Add("1 MB batches: CPU of the broker", "s/GB", beside.Median(broker))
	out.Add("1 MB batches: CPU of a bare socket-to-file copy", "s/GB", beside.Median(bare))
	out.Add("broker / bare copy", "x", beside.Median(broker)/beside.Median(bare))
	return nil
}

// sendFrames sends a request n times, and waits for each response.
func sendFrames(addr string, frame []byte, n int, check func(response []byte) error) error {
	conn, err := beside.Dial(addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	var response []byte
	for range n {
		if _, err := conn.Write(frame); err != nil {
			return err
		}
		if response, err = readFrame(conn, response); err != nil {
			return err
		}
		if err := check(response); err != nil {
			return err
		}
	}
	return nil
}

func readFrame(r io.Reader, buffer []byte) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if cap(buffer) < int(size) {
		buffer = make([]byte, size)
	}
	_, err := io.ReadFull(r, buffer[:size])
	return buffer[:size], err
}

// runBareCopy starts the bare copy's server, sends it n frames, and returns its CPU time.
func runBareCopy(ctx context.Context, dir string, frame []byte, n int) (time.Duration, error) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return 0, err
	}
	defer listener.Close()
	socket, err := listener.File()
	if err != nil {
		return 0, err
	}
	defer socket.Close()
	cmd := exec.CommandContext(ctx, os.Args[0])
	cmd.Env, cmd.Stdin, cmd.Stderr = append(os.Environ(), bareCopyVariable+"="+dir), socket, os.Stderr
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	if err := errors.Join(sendFrames(listener.Addr().String(), frame, n, func([]byte) error { return nil }), cmd.Wait()); err != nil {
		return 0, err
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

// serveBareCopy accepts one connection on standard input, and appends its frames to a new file.
func serveBareCopy(dir string) error {
	listener, err := net.FileListener(os.Stdin)
	if err != nil {
		return err
	}
	conn, err := listener.Accept()
	if err != nil {
		return err
	}
	file, err := os.CreateTemp(dir, "bare")
	var frame []byte
	for err == nil {
		if frame, err = readFrame(conn, frame); err == nil {
			_, err = file.Write(frame)
		}
		if err == nil {
			_, err = conn.Write(make([]byte, 4))
		}
	}
	if errors.Is(err, io.EOF) {
		return file.Close()
	}
	return err
}

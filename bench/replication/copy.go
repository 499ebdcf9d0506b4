package main

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/bench/beside"
)

// bareCopyVariable makes this program the bare copy's server, and names its directory.
const bareCopyVariable = "OTTLA_BENCH_BARE_COPY"

const copyProduceVersion = 8

// bareCopy sends the same 1 MB Produce requests to a broker without followers, and to a process
// that only writes them to a file. The two take turns, and the medians count.
func (c *cluster) bareCopy(ctx context.Context, s size, out *beside.Figures) error {
	if err := errors.Join(c.create(ctx, "large", 1, []int32{1}), c.serves(ctx, 1, "large", 1)); err != nil {
		return err
	}
	b, frame, gigabytes := c.brokers[0], largeRequest("large"), float64(s.megabytes)/1000
	var broker, bare []float64
	for range 5 {
		unix.Sync()
		before, beforeErr := b.CPU()
		sendErr := sendFrames(b.Addr, frame, s.megabytes, checkProduced)
		after, afterErr := b.CPU()
		unix.Sync()
		cpu, bareErr := runBareCopy(ctx, filepath.Dir(b.Data), frame, s.megabytes)
		if err := errors.Join(beforeErr, sendErr, afterErr, bareErr); err != nil {
			return err
		}
		broker, bare = append(broker, (after-before).Seconds()/gigabytes), append(bare, cpu.Seconds()/gigabytes)
	}
	out.Add("1 MB batches: CPU of the broker", "s/GB", 0, beside.Median(broker))
	out.Add("1 MB batches: CPU of a bare socket-to-file copy", "s/GB", 0, beside.Median(bare))
	out.AddAtMost("broker / bare copy", "x", 1.25, beside.Median(broker)/beside.Median(bare))
	return nil
}

// largeRequest is a framed Produce request with 1 MB of uncompressed 1 KB records.
func largeRequest(topic string) []byte {
	const records, crcAt = 1_000_000 / recordSize, 17
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{
		Magic: 2, NumRecords: records, LastOffsetDelta: records - 1, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for i := range int32(records) {
		r := kmsg.Record{OffsetDelta: i, Value: value()}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		batch.Records = r.AppendTo(batch.Records)
	}
	raw := batch.AppendTo(nil)
	batch.Length, batch.CRC = int32(len(raw)-12), int32(crc32.Checksum(raw[crcAt+4:], crc32.MakeTable(crc32.Castagnoli)))
	req := kmsg.ProduceRequest{Version: copyProduceVersion, Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.AppendTo(nil)}}},
	}}
	return kmsg.NewRequestFormatter().AppendRequest(nil, &req, 1)
}

func checkProduced(frame []byte) error {
	resp := kmsg.ProduceResponse{Version: copyProduceVersion}
	if err := resp.ReadFrom(frame[4:]); err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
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

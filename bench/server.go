package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
)

// server is a broker and its controller in one process.
type server struct {
	*beside.Node
	kind *beside.Kind
	out  *beside.Figures
}

func newServer(dir string, k *beside.Kind, out *beside.Figures, fsync time.Duration) (*server, error) {
	c := &beside.Cluster{Dir: dir, Kind: k, Settings: []string{
		"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
	}}
	members := beside.Combined(1)
	if fsync > 0 {
		disk := &zones.Disk{}
		disk.SetFsync(fsync)
		members[0].Around = disk.Do
	}
	if err := c.Add(members...); err != nil {
		return nil, err
	}
	return &server{c.Brokers[0], k, out}, nil
}

// startAfresh formats the directory, starts the server and returns how long it took to answer Metadata.
func (s *server) startAfresh() (time.Duration, error) {
	s.End(syscall.SIGTERM)
	if err := s.Format(); err != nil {
		return 0, err
	}
	begin := time.Now()
	if err := s.Start(); err != nil {
		return 0, err
	}
	for time.Since(begin) < time.Minute {
		if metadataAnswers(s.Addr) {
			return time.Since(begin), nil
		}
		time.Sleep(2 * time.Millisecond)
	}
	return 0, errors.New("no answer within a minute")
}

// metadataAnswers asks for Metadata, version 1, without topics, and reports whether a broker is in the answer.
func metadataAnswers(addr string) bool {
	c, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return false
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(2 * time.Second))
	req := []byte{0, 0, 0, 17, 0, 3, 0, 1, 0, 0, 0, 1, 0, 3, 'b', 'm', 'k', 0, 0, 0, 0}
	if _, err := c.Write(req); err != nil {
		return false
	}
	var answer [12]byte
	n := 0
	for n < len(answer) {
		m, err := c.Read(answer[n:])
		if err != nil {
			return false
		}
		n += m
	}
	return answer[11] > 0 // number of brokers
}

// settle waits until a server that has just started has no more to do: until it used less than a hundredth of a processor for a second.
func (s *server) settle() error {
	last, err := s.CPU()
	for range 20 {
		if err != nil {
			return err
		}
		time.Sleep(time.Second) // the interval that is measured
		var now time.Duration
		now, err = s.CPU()
		if now-last < 10*time.Millisecond {
			return err
		}
		last = now
	}
	fmt.Fprintf(os.Stderr, "%s is still at work 20 s after its start: its idle memory is measured all the same\n", s.kind.Name)
	return err
}

// list runs the tool that lists topics.
func (s *server) list() (time.Duration, error) {
	begin := time.Now()
	out, err := s.kind.Topics("--bootstrap-server", s.Addr, "--list").CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("list topics: %w\n%s", err, out)
	}
	return time.Since(begin), nil
}

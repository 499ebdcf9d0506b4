package main

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/bench/zones"
)

// relay stands in front of the leader's inter-broker listener, and can stall what the leader sends to
// other hosts. Dropping packets instead would add TCP's backoff to the stall.
type relay struct {
	net.Listener
	host    *zones.Host
	target  string
	stalled sync.RWMutex
}

func startRelay(host *zones.Host, target string) (*relay, error) {
	listener, err := host.Listen()
	if err != nil {
		return nil, err
	}
	r := &relay{Listener: listener, host: host, target: target}
	go func() {
		for {
			follower, err := r.Accept()
			if err != nil {
				return
			}
			go r.serve(follower)
		}
	}()
	return r, nil
}

func (r *relay) stall(d time.Duration) {
	r.stalled.Lock()
	time.AfterFunc(d, r.stalled.Unlock)
}

// serve closes both connections after an error of either.
func (r *relay) serve(follower net.Conn) {
	defer follower.Close()
	leader, err := r.host.Dial(context.Background(), "tcp", r.target)
	if err != nil {
		return
	}
	go func() {
		defer leader.Close()
		_, _ = io.Copy(leader, follower)
	}()
	var to io.Writer = follower
	if !strings.HasPrefix(follower.RemoteAddr().String(), r.host.IP+":") {
		to = stallingWriter{follower, &r.stalled}
	}
	_, _ = io.Copy(to, leader)
}

type stallingWriter struct {
	to      io.Writer
	stalled *sync.RWMutex
}

func (w stallingWriter) Write(p []byte) (int, error) {
	w.stalled.RLock()
	defer w.stalled.RUnlock()
	return w.to.Write(p)
}

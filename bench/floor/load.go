package floor

import (
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/env/real"
)

// Cluster is the three relays, and the connections of their clients.
type Cluster struct {
	Nodes []*beside.Node

	producers, consumers         []net.Conn
	sent, acknowledged, consumed atomic.Int64
}

// Start starts the relays, which keep their files in dir. The caller calls Stop even if it fails.
func (c *Cluster) Start(dir string) error {
	addrs, err := real.FreeAddrs(relays)
	if err != nil {
		return err
	}
	for i, addr := range addrs {
		n := beside.NewProcess(os.Args[0], relayCommand, dir, addr, addrs[(i+1)%relays], addrs[(i+2)%relays])
		if err := n.Start(); err != nil {
			return err
		}
		c.Nodes = append(c.Nodes, n)
	}
	for i := range relays * producersPerRelay {
		conn, err := dial(addrs[i%relays], producer)
		if err != nil {
			return err
		}
		c.producers = append(c.producers, conn)
		go eachMessage(conn, signalBytes, func([]byte) { c.acknowledged.Add(1) })
	}
	for _, addr := range addrs {
		conn, err := dial(addr, consumer)
		if err != nil {
			return err
		}
		c.consumers = append(c.consumers, conn)
		go c.consume(conn)
	}
	return nil
}

// Stop ends the relays.
func (c *Cluster) Stop() {
	for _, n := range c.Nodes {
		n.End(syscall.SIGKILL)
	}
	for _, conn := range append(c.producers, c.consumers...) {
		_ = conn.Close()
	}
}

func (c *Cluster) consume(conn net.Conn) {
	for buffer := make([]byte, 1<<20); ; {
		if _, err := conn.Write(buffer[:signalBytes]); err != nil {
			return
		}
		n, err := conn.Read(buffer)
		if err != nil {
			return
		}
		records := (n + recordBytes - 1) / recordBytes
		if _, err := io.ReadFull(conn, buffer[:records*recordBytes-n]); err != nil {
			return
		}
		c.consumed.Add(int64(records))
	}
}

// Run sends records at a fixed rate, and waits until all are acknowledged and consumed.
func (c *Cluster) Run(rate, seconds int) error {
	begin, record := time.Now(), make([]byte, recordBytes)
	for i := range rate * seconds {
		time.Sleep(time.Until(begin.Add(time.Duration(i) * time.Second / time.Duration(rate))))
		record[0] = byte(i % files)
		if _, err := c.producers[i%len(c.producers)].Write(record); err != nil {
			return err
		}
		c.sent.Add(1)
	}
	for deadline := time.Now().Add(time.Minute); min(c.acknowledged.Load(), c.consumed.Load()) < c.sent.Load(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			return os.ErrDeadlineExceeded
		}
	}
	return nil
}

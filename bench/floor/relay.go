package floor

import (
	"bufio"
	"io"
	"log"
	"net"
	"os"
	"sync"
	"time"
)

// relayCommand is the first argument of a process that is a relay.
const relayCommand = "floor-relay"

// ServeIfAsked never returns in a process that Start has started. A program calls it first.
func ServeIfAsked() {
	if len(os.Args) > 3 && os.Args[1] == relayCommand {
		log.Fatal(serve(os.Args[2], os.Args[3], os.Args[4:]))
	}
}

type relay struct {
	files [files]*os.File
	zeros []byte

	mu                   sync.Mutex
	followers            [relays - 1]net.Conn
	confirmed            [relays - 1]int
	committed, delivered int
	waiting              []net.Conn // the producer of each uncommitted record
	fetching             net.Conn   // the consumer, while it waits
}

func serve(dir, addr string, followers []string) error {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	r := &relay{zeros: make([]byte, 1000*recordBytes)}
	for i := range r.files {
		if r.files[i], err = os.CreateTemp(dir, "floor"); err != nil {
			return err
		}
	}
	for i, follower := range followers {
		if r.followers[i], err = dial(follower, leader); err != nil {
			return err
		}
		go eachMessage(r.followers[i], signalBytes, func([]byte) { r.onConfirmation(i) })
	}
	for {
		c, err := listener.Accept()
		if err != nil {
			return err
		}
		go r.serveConnection(c)
	}
}

func (r *relay) serveConnection(c net.Conn) {
	var first [1]byte
	if _, err := c.Read(first[:]); err != nil {
		return
	}
	switch role(first[0]) {
	case leader:
		eachMessage(c, recordBytes, func(record []byte) {
			write(r.files[record[0]], record)
			write(c, r.zeros[:signalBytes])
		})
	case producer:
		eachMessage(c, recordBytes, func(record []byte) { r.onProduce(c, record) })
	case consumer:
		eachMessage(c, signalBytes, func([]byte) { r.onFetch(c) })
	}
}

func (r *relay) onProduce(from net.Conn, record []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	write(r.files[record[0]], record)
	r.waiting = append(r.waiting, from)
	for _, follower := range r.followers {
		write(follower, record)
	}
}

func (r *relay) onConfirmation(follower int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.confirmed[follower]++
	for ; r.committed < min(r.confirmed[0], r.confirmed[1]); r.committed++ {
		write(r.waiting[0], r.zeros[:signalBytes])
		r.waiting = r.waiting[1:]
	}
	r.deliver()
}

func (r *relay) onFetch(from net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fetching = from
	r.deliver()
}

func (r *relay) deliver() {
	if n := min(r.committed-r.delivered, len(r.zeros)/recordBytes); n > 0 && r.fetching != nil {
		write(r.fetching, r.zeros[:n*recordBytes])
		r.fetching, r.delivered = nil, r.delivered+n
	}
}

// write ends the relay if it fails, and the load then reports its closed connections.
func write(w io.Writer, b []byte) {
	if _, err := w.Write(b); err != nil {
		os.Exit(1)
	}
}

// eachMessage calls handle for each message of a fixed size, until the connection ends.
func eachMessage(c net.Conn, size int, handle func(message []byte)) {
	buffered, message := bufio.NewReader(c), make([]byte, size)
	for {
		if _, err := io.ReadFull(buffered, message); err != nil {
			return
		}
		handle(message)
	}
}

// dial waits for a relay that is starting.
func dial(addr string, as role) (c net.Conn, err error) {
	for range 500 {
		if c, err = net.Dial("tcp", addr); err == nil {
			_, err = c.Write([]byte{byte(as)})
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	return c, err
}

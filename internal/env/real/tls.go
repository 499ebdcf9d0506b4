package real

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// maxHandshakeBytes limits how much a client may send before its handshake is complete. Without it,
// crypto/tls would buffer up to 256 KiB of certificates for each connection. For comparison, Java
// accepts 32 KiB.
const maxHandshakeBytes = 48 << 10

var errLongHandshake = errors.New("the client sent more than 48 KiB; shorten its certificate chain")

// handshake completes TLS on an accepted connection, as soon as its listener is serving. It returns
// false on failure.
func (k *conn) handshake(timeout time.Duration, turns *handshakeTurns) bool {
	c, ok := k.socket.(*tls.Conn)
	if !ok {
		return true
	}
	k.mu.Lock()
	k.awaitResume(nil)
	k.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(timeout, defaultDialTimeout))
	defer cancel()
	socket := c.NetConn().(*batchingConn)
	socket.inHandshake = true
	socket.turn.turns, socket.turn.canceled = turns, ctx.Done()
	done := make(chan error)
	// The handshake needs a deep stack. It runs on a temporary goroutine, so that the stack of the
	// connection's long-lived goroutine stays small.
	go func() { done <- c.HandshakeContext(ctx) }()
	err := <-done
	socket.turn.end()
	socket.inHandshake = false
	if err == nil {
		return true
	}
	if socket.plaintext != nil {
		err = &env.PlaintextError{Err: err, Start: socket.plaintext}
	}
	k.closeWith(handshakeError(err))
	return false
}

// plaintextStart returns the start of the frame in a client's first bytes, or nil. The size of a
// frame below 16 MiB begins with a zero, which no TLS record does.
func plaintextStart(first []byte) []byte {
	const sizeBytes, keptBytes = 4, 64
	if len(first) <= sizeBytes || first[0] != 0 {
		return nil
	}
	return bytes.Clone(first[sizeBytes:min(len(first), sizeBytes+keptBytes)])
}

// handshakeError marks err as env.ErrHandshake, unless the peer simply disconnected, as health
// checks do.
func handshakeError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return err
	}
	if isAbandoned(err) {
		err = env.Abandoned(err)
	}
	return fmt.Errorf("%w: %w", env.ErrHandshake, err)
}

func isAbandoned(handshake error) bool {
	for _, err := range []error{os.ErrDeadlineExceeded, context.DeadlineExceeded, io.ErrUnexpectedEOF, syscall.EPIPE, net.ErrClosed} {
		if errors.Is(handshake, err) {
			return true
		}
	}
	return strings.Contains(handshake.Error(), "tls: user canceled") // crypto/tls has no type for that alert
}

// batchingConn sits between crypto/tls and a socket. crypto/tls makes one system call per 16 KB
// record, so batchingConn reads ahead and batches writes. An idle connection holds no buffer.
type batchingConn struct {
	net.Conn

	source source
	ahead  *env.Buffer
	unread []byte // the unread part of ahead

	inHandshake    bool // set only on accepted connections
	handshakeBytes int
	turn           handshakeTurn
	plaintext      []byte // the start of a frame that came in place of the handshake

	mu        sync.Mutex  // needed because crypto/tls can also write during a Read
	collected *env.Buffer // while set, Write appends to this buffer instead of the socket
}

func newBatchingConn(c net.Conn) *batchingConn { return &batchingConn{Conn: c, source: newSource(c)} }

func (c *batchingConn) Read(p []byte) (int, error) {
	if !c.inHandshake {
		return c.read(p)
	}
	if c.handshakeBytes >= maxHandshakeBytes {
		return 0, errLongHandshake
	}
	if c.ahead == nil {
		c.turn.end()
	}
	n, err := c.read(p[:min(len(p), maxHandshakeBytes-c.handshakeBytes)])
	if c.handshakeBytes == 0 && n > 0 {
		c.plaintext = plaintextStart(p[:n])
	}
	c.handshakeBytes += n
	if err != nil {
		return n, err
	}
	if err := c.turn.begin(); err != nil {
		return 0, err
	}
	return n, nil
}

func (c *batchingConn) read(p []byte) (int, error) {
	if c.ahead == nil {
		n, ahead, err := c.source.read(p, true, 0)
		if n > len(p) {
			c.ahead, c.unread = ahead, ahead.B[:n-len(p)]
		} else if ahead != nil {
			ahead.Release()
		}
		return min(n, len(p)), err
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	if len(c.unread) == 0 {
		c.ahead.Release()
		c.ahead, c.unread = nil, nil
	}
	return n, nil
}

func (c *batchingConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.collected == nil {
		c.turn.finish()
		return c.Conn.Write(p)
	}
	c.collected.B = append(c.collected.B, p...)
	return len(p), nil
}

// writeRecords encrypts plain, releases it, and sends all the resulting TLS records with one system
// call.
func (c *batchingConn) writeRecords(t *tls.Conn, plain *env.Buffer) (int, error) {
	const overhead = 1 << 10 // room for the headers and authentication tags of the TLS records
	records := env.NewBuffer(len(plain.B) + overhead)
	defer records.Release()
	records.B = records.B[:0]
	c.mu.Lock()
	c.collected = records
	c.mu.Unlock()
	n, err := t.Write(plain.B)
	plain.Release()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.collected = nil
	if err == nil {
		_, err = c.Conn.Write(records.B)
	}
	return n, err
}

package env

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// Network carries Kafka frames: an int32 length followed by that many bytes. It adds and removes
// the length itself.
type Network interface {
	// Listen accepts connections on host:port; port 0 picks a free port. It calls accept for each
	// connection before the first message, and accept returns the connection's handler.
	Listen(addr string, o ListenOptions, accept func(Conn) Handler) (Listener, error)
	// Dial returns immediately. It reports the result through h.Opened or h.Closed.
	Dial(addr string, o DialOptions, h Handler) Conn
}

// ListenOptions configure a listener and limit the resources of its connections.
type ListenOptions struct {
	MaxMessage int // bytes; a larger frame closes the connection with a FrameError
	// IdleTimeout closes a connection with ErrIdle if it has neither received a whole frame nor
	// written anything for so long. 0 means never.
	IdleTimeout      time.Duration
	TLS              *tls.Config   // env/real only
	SendBuffer       int           // bytes; with 0 or -1 the operating system chooses
	ReceiveBuffer    int           // like SendBuffer
	HandshakeTimeout time.Duration // of the TLS handshake; 0 means 30 s
	Backlog          int           // length of the accept queue; 0 means the system's limit
	Gate             Gate          // nil admits every connection
}

// DialOptions configure an outbound connection.
type DialOptions struct {
	Timeout    time.Duration // for establishing the connection; 0 means 30 s
	MaxMessage int           // bytes; 0 means 100 MiB
	TLS        *tls.Config   // env/real only
	// ResetOnClose makes the kernel discard unsent bytes when the connection is closed or the process
	// dies. Otherwise the kernel retransmits them for minutes.
	ResetOnClose bool
	// ReceiveBuffer is in bytes; with 0 or -1 the operating system chooses.
	ReceiveBuffer int
}

// Listener accepts connections until it is closed. Closing it leaves its connections open.
type Listener interface {
	Addr() string // host:port, with the port that was bound
	Close() error
}

// Conn is one connection. Its methods may be called from any goroutine.
type Conn interface {
	// Send queues a frame. Frames are written in call order. o.Done is always called, but never
	// inside Send.
	Send(o Outgoing)
	// Close drops the queued frames. The handler's Closed is called later.
	Close()
	// Pause stops the delivery of messages after the current one, until Resume. One Resume undoes
	// any number of Pause calls.
	Pause()
	Resume()
	// AllowOnly stops the delivery of messages at the first request of another API, until the next call
	// allows that API or AnyAPI. It is independent of Pause.
	AllowOnly(apiKey int16)
	SetMaxMessage(bytes int)
	// LastProgress returns the monotonic time at which a part of a large inbound frame last arrived,
	// or 0. It tells a slow transfer from a silent peer.
	LastProgress() time.Duration
	LocalAddr() string
	RemoteAddr() string
}

// AnyAPI lifts the restriction of Conn.AllowOnly.
const AnyAPI int16 = -1

// IsAllowed reports whether a message may be delivered after AllowOnly(apiKey). The first two bytes of
// a request are its API key.
func IsAllowed(message []byte, apiKey int16) bool {
	return apiKey == AnyAPI || (len(message) >= 2 && int16(binary.BigEndian.Uint16(message)) == apiKey)
}

// Handler receives the events of a connection. Calls for one connection are serialized and must not
// block. If one read from the socket yields several frames, the responses that Message sends before
// it returns are written together.
type Handler interface {
	// Opened reports that a dialled connection is established. Accepted connections skip it.
	Opened(c Conn)
	// Message delivers a frame without its length. The handler owns b and releases it.
	Message(c Conn, b *Buffer)
	// Closed is the last call to the handler, although the Outgoing.Done callback of a sent frame
	// may still run later. err is nil if either side closed the connection cleanly, and a
	// *FrameError if the peer sent an invalid length.
	Closed(c Conn, err error)
}

// FrameError means that a peer announced a frame with a negative or excessive length.
type FrameError struct {
	Size  int32
	Limit int
}

func (e *FrameError) Error() string {
	if e.Size < 0 {
		return fmt.Sprintf("invalid frame: its length is %d", e.Size)
	}
	text := fmt.Sprintf("invalid frame: %d bytes announced, at most %d allowed", e.Size, e.Limit)
	switch start := string(binary.BigEndian.AppendUint32(nil, uint32(e.Size))); {
	case start[:2] == "\x16\x03" || start[:2] == "\x15\x03": // a handshake or an alert
		text += ": the peer uses TLS, and this side does not; check security.protocol and the port"
	case start == "GET " || start == "POST" || start == "HEAD":
		text += ": the peer sends HTTP; probes and scrapes belong on ottla.http.listener"
	}
	return text
}

// ErrIdle closes a connection that was idle for longer than ListenOptions.IdleTimeout.
var ErrIdle = errors.New("idle for too long")

// ErrHandshake marks the error of a failed TLS handshake.
var ErrHandshake = errors.New("TLS handshake failed")

// ErrAbandoned also marks a failed handshake if the client has merely given it up, as a health check or a stopping client does.
var ErrAbandoned = errors.New("the peer has given up")

// Abandoned marks an error as ErrAbandoned and keeps its text.
func Abandoned(err error) error { return abandoned{err} }

type abandoned struct{ error }

func (a abandoned) Unwrap() error      { return a.error }
func (abandoned) Is(target error) bool { return target == ErrAbandoned }

// PlaintextError is the cause of a failed TLS handshake whose client has sent a frame without TLS.
type PlaintextError struct {
	Err   error
	Start []byte // the first bytes of the frame, without its size
}

func (e *PlaintextError) Error() string { return e.Err.Error() }
func (e *PlaintextError) Unwrap() error { return e.Err }

// ErrRefused means that every address of the dialled host refused the connection, so nothing
// listens on that port. A timeout or an unreachable host is never reported as ErrRefused.
var ErrRefused = errors.New("connection refused")

// Refused marks an error as ErrRefused and keeps its text.
func Refused(err error) error { return refused{err} }

type refused struct{ error }

func (r refused) Unwrap() error      { return r.error }
func (refused) Is(target error) bool { return target == ErrRefused }

// Part is one section of an outgoing frame: either Bytes, or Length bytes of File from Offset.
type Part struct {
	Bytes  []byte
	File   File
	Offset int64
	Length int64
	Owner  FileOwner // may be nil
}

// FileOwner is notified when a part of its file cannot be read for sending.
type FileOwner interface{ ReadFailed() }

// ErrFileRead closes a connection whose outgoing frame could not be read from its file.
var ErrFileRead = errors.New("cannot read the file to send")

// ReadFailed notifies the part's owner of a read error, and returns the reason for closing the
// connection.
func (p Part) ReadFailed(err error) error {
	if p.Owner != nil {
		p.Owner.ReadFailed()
	}
	return fmt.Errorf("%w: %d bytes at %d of %s: %w", ErrFileRead, p.Length, p.Offset, p.File.Name(), err)
}

// Size returns the length of the part in bytes.
func (p Part) Size() int64 {
	if p.File != nil {
		return p.Length
	}
	return int64(len(p.Bytes))
}

// Outgoing is one frame, without its length prefix. Done, if set, is called once after the frame
// has been written or dropped; the caller may then reuse the parts.
type Outgoing struct {
	Parts []Part
	Done  func()
}

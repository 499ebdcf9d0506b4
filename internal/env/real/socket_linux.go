package real

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/internal/env"
)

func newSource(c net.Conn) source {
	if raw := rawConn(c); raw != nil {
		s := &socketSource{raw: raw}
		s.tryFunc = s.try
		return s
	}
	return streamSource{c}
}

func newSink(c net.Conn) sink {
	if raw := rawConn(c); raw != nil {
		s := &socketSink{raw: raw}
		s.tryFunc = s.try
		return s
	}
	return streamSink{c}
}

func rawConn(c net.Conn) syscall.RawConn {
	t, ok := c.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

// socketSource reads a socket. It allocates its buffer only when data is available, so an idle
// connection holds none.
type socketSource struct {
	raw     syscall.RawConn
	tryFunc func(fd uintptr) bool // the method value of try, allocated once

	// The arguments and results of the current read. They are fields so that try needs no closure.
	dst       []byte
	readAhead bool
	skip      int
	readBuf   *env.Buffer
	n         int
	err       error
	iov       [2][]byte
}

func (s *socketSource) read(dst []byte, readAhead bool, skip int) (int, *env.Buffer, error) {
	s.dst, s.readAhead, s.skip = dst, readAhead, skip
	s.n, s.err = 0, nil
	if err := s.raw.Read(s.tryFunc); err != nil {
		return 0, nil, err
	}
	readBuf := s.readBuf
	s.dst, s.readBuf, s.iov = nil, nil, [2][]byte{}
	switch {
	case s.err != nil:
		return 0, nil, os.NewSyscallError("read", s.err)
	case s.n == 0:
		return 0, nil, io.EOF
	}
	return s.n, readBuf, nil
}

// try reads once. It returns false if no data is available.
func (s *socketSource) try(fd uintptr) bool {
	list := s.iov[:0]
	if len(s.dst) > 0 {
		list = append(list, s.dst)
	}
	if s.readAhead || len(s.dst) == 0 {
		s.readBuf = env.NewBuffer(readBufferBytes)
		list = append(list, s.readBuf.B[s.skip:])
	}
	for {
		var n int
		var err error
		if len(list) == 1 {
			n, err = receive(fd, list[0])
		} else {
			n, err = unix.Readv(int(fd), list)
		}
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err == nil {
			s.n = n
		}
		if (err != nil || n == 0) && s.readBuf != nil {
			s.readBuf.Release()
			s.readBuf = nil
		}
		if errors.Is(err, unix.EAGAIN) {
			return false
		}
		s.err = err
		return true
	}
}

// socketSink writes to a socket with few system calls: sendmsg for memory, and sendfile for large
// file regions.
type socketSink struct {
	raw     syscall.RawConn
	tryFunc func(fd uintptr) bool // the method value of try, allocated once

	// The arguments and results of the current write. They are fields so that try needs no closure.
	w       *writer
	wait    bool
	written int64
	full    bool
	err     error
	list    [][]byte
}

func (s *socketSink) sendsFiles(f env.File) bool {
	_, ok := f.(*osFile)
	return ok
}

func (s *socketSink) write(w *writer, wait bool) (int64, bool, error) {
	s.w, s.wait = w, wait
	s.written, s.full, s.err = 0, false, nil
	if err := s.raw.Write(s.tryFunc); err != nil && s.err == nil {
		s.err = err
	}
	s.w = nil
	clear(s.list[:cap(s.list)])
	return s.written, s.full, s.err
}

// try writes until the batch is written or the socket is full. Returning false makes the runtime
// wait until the socket is writable and call try again. If try has written anything, it returns
// true instead of waiting, so that the caller can release the memory of finished frames while a
// slow peer reads.
func (s *socketSink) try(fd uintptr) bool {
	for s.w.firstUnwritten < len(s.w.pieces) {
		list, fileFollows, err := s.w.gather(s.list[:0], s.wait)
		s.list = list[:0]
		var n int
		shortWrite := false
		switch {
		case err != nil:
		case len(list) > 0:
			flags := unix.MSG_NOSIGNAL
			if fileFollows {
				flags |= unix.MSG_MORE // share a packet with the file region
			}
			n, err = send(fd, list, flags)
		default:
			p := &s.w.pieces[s.w.firstUnwritten]
			n, err = s.sendFile(int(fd), p)
			shortWrite = err == nil && int64(n) < min(p.length, maxSendfileBytes)
		}
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN), errors.Is(err, env.ErrDiskBusy):
			if !s.wait {
				s.full = true
				return true
			}
			if s.written > 0 { // report the progress before waiting
				return true
			}
			return false
		case err != nil:
			s.err = err
			return true
		default:
			s.written += int64(n)
			s.w.advance(int64(n))
		}
		if shortWrite { // the socket is full; skip the system call that would return EAGAIN
			s.full = !s.wait
			return true
		}
	}
	return true
}

// maxSendfileBytes bounds how long one call holds its slot.
const maxSendfileBytes = 4 << 20

// sendFile sends part of a file region with sendfile. It passes an explicit offset, because all
// readers of the segment share the file position.
func (s *socketSink) sendFile(fd int, p *piece) (int, error) {
	f := p.file.(*osFile)
	length := min(p.length, maxSendfileBytes)
	permit, err := f.beginRead(p.offset, length, s.wait, s.w.closed)
	if err != nil {
		return 0, err
	}
	defer permit.release()
	offset := p.offset
	n, err := unix.Sendfile(fd, f.fd, &offset, int(length))
	if err != nil {
		if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
			return 0, err
		}
		// The error may come from the socket or from the file. If reading one byte at the same
		// offset fails too, the file is at fault.
		if _, readErr := f.File.ReadAt(make([]byte, 1), p.offset); readErr != nil || errors.Is(err, unix.EIO) {
			return 0, p.readFailed(err)
		}
		return 0, fmt.Errorf("send %d bytes at %d of %s: %w", p.length, p.offset, p.file.Name(), err)
	}
	if n == 0 {
		return 0, p.readFailed(io.ErrUnexpectedEOF)
	}
	return n, nil
}

package server

import (
	"cmp"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/quota"
)

// A producer's timeout runs while its request waits in the sockets, and autotuned buffers can hold minutes of a
// slow connection's requests. This file keeps the receive buffer at a few seconds of requests, and tells how long
// each one has waited.

const (
	unreadInterval = time.Second
	// A connection is watched after each watchBytes of requests, and when it is held or muted.
	watchBytes = 256 << 10
	// minReceiveBuffer is about what the kernel gives Kafka's sockets.
	minReceiveBuffer = 256 << 10
	// readPeriod is long enough to average over the pauses that a quota imposes.
	readPeriod = 5 * time.Second
	// calmChecks is the number of checks in a row after which a connection counts as fast again.
	calmChecks = 10
	maxMarks   = 128
)

// library is what the defaults of a client library mean for the requests that it has sent.
type library struct {
	sendBuffer int64 // in its kernel
	// It disconnects if a request has no response within its own timeout, or within minPatience if that is longer.
	minPatience time.Duration
}

// libraryOf returns the zero library for a client software that is unknown.
func libraryOf(software string) library {
	switch {
	case software == "apache-kafka-java":
		return library{sendBuffer: 256 << 10} // twice send.buffer.bytes
	case strings.Contains(software, "rdkafka"), strings.HasPrefix(software, "confluent-kafka-"):
		return library{sendBuffer: 4 << 20, minPatience: time.Minute} // net.ipv4.tcp_wmem, socket.timeout.ms
	}
	return library{}
}

func (l library) patience(timeout time.Duration) time.Duration {
	if l == (library{}) {
		return 0
	}
	return max(timeout, l.minPatience)
}

// unread follows the requests that wait in a connection's sockets. Positions count the bytes since it opened.
type unread struct {
	consumed  atomic.Int64 // the position of the next frame
	isWatched atomic.Bool  // a timer runs

	mu    sync.Mutex
	marks []sentMark // ascending in both fields
	// The positions at the previous check.
	lastConsumed, lastArrived int64
	read                      budget.Recent
	checksUntilCalm           int // positive while the receive buffer is limited
}

// sentMark says that the client may have sent the requests that start before upTo by the monotonic time at.
type sentMark struct {
	at   time.Duration
	upTo int64
}

// socketState is what a check finds.
type socketState struct {
	arrived     int64
	atClient    int64 // the most that can wait in the client's kernel
	isReceiving bool  // the reader has got a part of a frame since the previous check
}

// consume counts a frame, and returns how long it has waited and whether to watch the connection now.
func (u *unread) consume(frameBytes int, e env.Env) (waited time.Duration, shouldWatch bool) {
	size := int64(env.LengthPrefixBytes + frameBytes)
	start := u.consumed.Add(size) - size
	if !u.isWatched.Load() {
		return 0, (start+size)/watchBytes > start/watchBytes
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for len(u.marks) > 0 && u.marks[0].upTo <= start {
		u.marks = u.marks[1:]
	}
	if len(u.marks) == 0 {
		return 0, false
	}
	return e.Monotonic() - u.marks[0].at, false
}

// check records the state of the sockets. It returns the limit for the receive buffer, or 0 if the connection
// keeps up, and whether another check must follow.
func (u *unread) check(now time.Duration, s socketState) (limit int64, goesOn bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	consumed := u.consumed.Load()
	u.mark(sentMark{now, s.arrived + s.atClient})
	u.read.Add(now, consumed-u.lastConsumed)
	// A frame that takes seconds to arrive does not wait for this node.
	if consumed < u.lastArrived && (consumed > u.lastConsumed || !s.isReceiving) {
		u.checksUntilCalm = calmChecks
	} else if u.checksUntilCalm > 0 {
		u.checksUntilCalm--
	}
	u.lastConsumed, u.lastArrived = consumed, s.arrived
	if u.checksUntilCalm > 0 {
		return max(u.read.Sum(now)/4, minReceiveBuffer), true // one to three seconds
	}
	return 0, consumed < s.arrived
}

// mark adds a mark, which also corrects the earlier ones that have assumed more.
func (u *unread) mark(m sentMark) {
	for i := range u.marks {
		if u.marks[i].upTo >= m.upTo || i == maxMarks-1 {
			u.marks[i].upTo, u.marks = m.upTo, u.marks[:i+1]
			return
		}
	}
	u.marks = append(u.marks, m)
}

// watchUnread starts the checks of a connection, unless they run.
func (conn *connection) watchUnread() {
	u := &conn.unread
	if _, ok := conn.socket.(env.ReceiveBuffer); !ok || u.isWatched.Swap(true) {
		return
	}
	u.mu.Lock()
	u.marks, u.lastConsumed, u.read = nil, u.consumed.Load(), budget.Recent{Period: readPeriod}
	u.lastArrived, _ = conn.socket.(env.ReceiveBuffer).Arrived()
	u.mu.Unlock()
	conn.server.env.AfterFunc(unreadInterval, conn.checkUnread)
}

func (conn *connection) checkUnread() {
	conn.mu.Lock()
	closed, isSlowed, software, client := conn.closed, conn.held || conn.mutedUntil > 0, conn.softwareName, conn.lastClient
	conn.mu.Unlock()
	if closed {
		return
	}
	buffer, now := conn.socket.(env.ReceiveBuffer), conn.server.env.Monotonic()
	arrived, isFull := buffer.Arrived()
	s := socketState{arrived: arrived, isReceiving: now-conn.socket.LastProgress() < unreadInterval}
	if isFull {
		s.atClient = libraryOf(software).sendBuffer
	}
	limit, goesOn := conn.unread.check(now, s)
	buffer.LimitReceiveBuffer(cmp.Or(limit, conn.server.quotaBuffer(client)))
	if goesOn || isSlowed {
		conn.server.env.AfterFunc(unreadInterval, conn.checkUnread)
	} else {
		conn.unread.isWatched.Store(false)
	}
}

// setClient notes who the connection's requests come from. If that client has a quota, it limits the receive
// buffer at once: a producer fills it with its first requests, before a check could.
func (conn *connection) setClient() {
	client := quota.ClientOf(conn.login.principal, conn.clientID)
	if client == conn.lastClient {
		return
	}
	conn.mu.Lock()
	conn.lastClient = client
	conn.mu.Unlock()
	if buffer, ok := conn.socket.(env.ReceiveBuffer); ok && !conn.unread.isWatched.Load() {
		buffer.LimitReceiveBuffer(conn.server.quotaBuffer(client))
	}
}

// quotaBuffer returns a receive buffer for a second of a client's producer quota, or 0 if it has none.
func (s *Server) quotaBuffer(client quota.Client) int64 {
	if rate, ok := s.opts.Quotas.Rate(quota.Produce, client); ok {
		return max(int64(min(rate, math.MaxInt32)), minReceiveBuffer)
	}
	return 0
}

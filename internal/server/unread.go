package server

import (
	"cmp"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/limits/quota"
)

// A producer's timeout runs while its request waits in the sockets, and autotuned buffers can hold minutes of a
// slow connection's requests. This file keeps the receive buffer at a few seconds of requests.

const (
	unreadInterval = time.Second
	// A connection is watched after each watchBytes of requests, and when it drains or is muted.
	watchBytes = 256 << 10
	// minReceiveBuffer is about what the kernel gives Kafka's sockets.
	minReceiveBuffer = 256 << 10
	// readPeriod is long enough to average over the pauses that a quota imposes.
	readPeriod = 5 * time.Second
	// calmChecks is the number of checks in a row after which a connection counts as fast again.
	calmChecks = 10
)

// unread follows the requests that wait in a connection's sockets. Positions count the bytes since it opened.
type unread struct {
	consumed  atomic.Int64 // the position of the next frame
	isWatched atomic.Bool  // a timer runs

	mu sync.Mutex
	// The positions at the previous check.
	lastConsumed, lastArrived int64
	read                      budget.Recent
	checksUntilCalm           int // positive while the receive buffer is limited
}

// socketState is what a check finds.
type socketState struct {
	arrived     int64
	isReceiving bool // the reader has got a part of a frame since the previous check
}

// consume counts a frame, and reports whether to watch the connection now.
func (u *unread) consume(frameBytes int) (shouldWatch bool) {
	size := int64(env.LengthPrefixBytes + frameBytes)
	end := u.consumed.Add(size)
	return end/watchBytes > (end-size)/watchBytes
}

// check records the state of the sockets. It returns the limit for the receive buffer, or 0 if the connection
// keeps up, and whether another check must follow.
func (u *unread) check(now time.Duration, s socketState) (limit int64, goesOn bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	consumed := u.consumed.Load()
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

// watchUnread starts the checks of a connection, unless they run.
func (conn *connection) watchUnread() {
	u := &conn.unread
	if _, ok := conn.socket.(env.ReceiveBuffer); !ok || u.isWatched.Swap(true) {
		return
	}
	u.mu.Lock()
	u.lastConsumed = u.consumed.Load()
	u.lastArrived = conn.socket.(env.ReceiveBuffer).Arrived()
	u.read = budget.Recent{Period: readPeriod}
	u.mu.Unlock()
	conn.server.env.AfterFunc(unreadInterval, conn.checkUnread)
}

func (conn *connection) checkUnread() {
	conn.mu.Lock()
	closed := conn.closed
	isSlowed := conn.isDraining || conn.mutedUntil > 0
	client := conn.lastClient
	conn.mu.Unlock()
	if closed {
		return
	}
	buffer, now := conn.socket.(env.ReceiveBuffer), conn.server.env.Monotonic()
	s := socketState{arrived: buffer.Arrived(), isReceiving: now-conn.socket.LastProgress() < unreadInterval}
	limit, goesOn := conn.unread.check(now, s)
	if forQuota := conn.server.quotaBuffer(client); forQuota > 0 {
		limit = min(cmp.Or(limit, forQuota), forQuota)
	}
	buffer.LimitReceiveBuffer(limit)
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
	limit := conn.server.quotaBuffer(client)
	if buffer, ok := conn.socket.(env.ReceiveBuffer); ok && (limit > 0 || !conn.unread.isWatched.Load()) {
		buffer.LimitReceiveBuffer(limit)
	}
}

// quotaBuffer returns a receive buffer for a second of a client's producer quota, or 0 if it has none.
func (s *Server) quotaBuffer(client quota.Client) int64 {
	if rate, ok := s.opts.Quotas.Rate(quota.Produce, client); ok {
		return max(int64(min(rate, math.MaxInt32)), minReceiveBuffer)
	}
	return 0
}

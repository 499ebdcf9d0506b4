package process

import (
	"encoding/binary"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
)

// The clock of a testing/synctest bubble stands still while any goroutine waits for a mutex. Nodes
// hold mutexes while they access files, so a file access must never block in a bubble. Faults take
// effect between callbacks there:
//
//   - Freeze lets the running callbacks finish, which takes no virtual time.
//   - HangDisk holds back the callbacks that append to a log. This file selects them.

// holdsAppends reports whether callbacks that append to a log must wait. The caller holds mu.
func (g *gate) holdsAppends() bool { return g.inBubble && g.diskHung }

// queueAppends reports whether the queue of that name writes to logs.
func queueAppends(name string) bool {
	return name == "raft" || name == "log-manager" || strings.Contains(name, "Coordinator-")
}

// frameAppends reports whether the node may append to a log while it handles an inbound frame.
// The caller holds gate.mu.
func (k *conn) frameAppends(frame []byte) bool {
	if k.addr != "" {
		return k.hasFetched
	}
	return isRequest(frame, protocol.KeyProduce) || isRequest(frame, protocol.KeyWriteTxnMarkers)
}

// noteFetch marks the connections of followers. The caller holds gate.mu.
func (k *conn) noteFetch(o env.Outgoing) {
	if k.addr != "" && len(o.Parts) > 0 && isRequest(o.Parts[0].Bytes, protocol.KeyFetch) {
		k.hasFetched = true
	}
}

func isRequest(frame []byte, key int16) bool {
	return len(frame) >= 2 && int16(binary.BigEndian.Uint16(frame)) == key
}

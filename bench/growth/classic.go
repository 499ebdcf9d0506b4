package main

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/protocol"
)

// formClassicGroup returns when every member, each on its own connection, has its assignment.
func (r *run) formClassicGroup() {
	var all errgroup.Group
	for range r.n {
		conn := get(beside.Dial(r.cluster.Brokers[0].Addr))
		defer conn.Close()
		all.Go(func() error { return joinAndSync(conn) })
	}
	must(all.Wait())
}

func joinAndSync(conn *beside.Conn) error {
	const group, timeoutMs = "classic", 60_000
	joined, err := beside.Ask[*protocol.JoinGroupResponse](conn, 3, &protocol.JoinGroupRequest{
		GroupId: group, SessionTimeoutMs: timeoutMs, RebalanceTimeoutMs: timeoutMs, ProtocolType: "bench",
		Protocols: []protocol.JoinGroupRequestProtocol{{Name: "any", Metadata: []byte("subscription")}},
	}, time.Minute)
	if err != nil {
		return err
	}
	sync := &protocol.SyncGroupRequest{GroupId: group, GenerationId: joined.GenerationId, MemberId: joined.MemberId}
	for _, m := range joined.Members {
		sync.Assignments = append(sync.Assignments, protocol.SyncGroupRequestAssignment{MemberId: m.MemberId, Assignment: []byte("assignment")})
	}
	synced, err := beside.Ask[*protocol.SyncGroupResponse](conn, 2, sync, time.Minute)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(synced.ErrorCode)
}

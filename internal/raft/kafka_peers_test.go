package raft

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Kafka 3.9 has neither pre-vote nor Fetch v18.
func TestElectionAmongOlderVoters(t *testing.T) {
	c, run := earlyCluster(t, 1, 3, 1)
	for _, p := range c.peers {
		p.kill()
		p.maxVersions = map[int16]int16{protocol.KeyVote: 1, protocol.KeyFetch: 17}
		p.restart()
	}
	var old *peer
	for range 2 {
		if !run(time.Minute, func() bool { return c.leads(old) }) {
			c.fail("no leader")
		}
		old = c.leader()
		old.kill()
	}
}

// Kafka's nodes send PartitionMaxBytes 0, and expect as many batches as MaxBytes allows.
func TestFetchIgnoresPartitionMaxBytes(t *testing.T) {
	c, run := earlyCluster(t, 1, 1, 0)
	q := c.leader().q
	for range 20 {
		if _, err := q.PrepareAppend(q.election.Epoch, noOps(1)); err != nil {
			t.Fatal(err)
		}
		q.SchedulePreparedAppend()
		run(10*time.Millisecond, nil)
	}
	fetched := func(maxBytes, partitionMaxBytes int32) (size int64) {
		req, p := protocol.NewFetchRequest(), protocol.NewFetchRequestFetchPartition()
		req.MaxBytes, p.PartitionMaxBytes, p.CurrentLeaderEpoch, p.LastFetchedEpoch = maxBytes, partitionMaxBytes, q.election.Epoch, 0
		req.Topics = []protocol.FetchRequestFetchTopic{{TopicId: uuid.Metadata,
			Partitions: []protocol.FetchRequestFetchPartition{p}}}
		q.Fetch(&rpc.Context{APIVersion: 18}, req, func(r *rpc.FetchReply) { size = r.External[0].Size(); r.Release() })
		run(time.Second, nil)
		return size
	}
	if first, all, got := fetched(1, 1), fetched(1<<20, 1<<20), fetched(1<<20, 0); got != all || all <= first {
		t.Errorf("fetched %d bytes; the first batch has %d and the log %d", got, first, all)
	}
}

// A voter and an observer warn whether the other voter refuses connections or stays silent.
func TestUnreachableQuorumIsReported(t *testing.T) {
	for name, stop := range map[string]func(*peer){"killed": (*peer).kill, "frozen": func(p *peer) { p.node.Freeze() }} {
		c, run := earlyCluster(t, 1, 2, 1)
		stop(c.peers[0])
		warned := map[string]bool{}
		for range 150 {
			run(100*time.Millisecond, nil)
			for _, line := range c.world.LastEvents(500) {
				if strings.Contains(line, "level=WARN") && strings.Contains(line, "n1:9093 (") {
					warned[strings.Fields(line)[1]] = true
				}
			}
		}
		if !warned["n2"] || !warned["n3"] {
			t.Errorf("%s: warnings that name n1 came from %v", name, warned)
		}
	}
}

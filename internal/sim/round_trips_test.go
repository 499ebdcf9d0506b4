package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// These tests count round trips in virtual time. README.md explains each limit.

const (
	zoneRoundTrip = 20 * time.Millisecond
	// tripPause lets the cluster become idle, at another phase of its timers each time.
	tripPause = 330 * time.Millisecond
)

func TestRoundTripsOfATransaction(t *testing.T) {
	r, counts := newTripRun(t, zoneRoundTrip, 3), tripCounts{}
	r.do(func(a *Actor) {
		p := newTripProducer(a, false)
		step := func(name string, fn func()) {
			a.PauseFor(tripPause)
			counts.time(a, name, fn)
		}
		for range 5 {
			p.V2 = false
			step("InitProducerId", p.init)
			step("AddPartitionsToTxn", p.addPartition)
			step("Produce with verification", func() { p.produce() })
			step("EndTxn", p.commit)

			p.V2 = true
			var offset int64
			step("InitProducerId", p.init)
			step("Produce that adds its partition", func() { offset = p.produce() })
			step("EndTxn", func() { p.timeUntilVisible(counts, "EndTxn until read_committed", offset); p.commit() })
			step("TxnOffsetCommit", p.commitOffset)
			step("EndTxn", p.commit)
		}
	})
	r.expect(counts, map[string]float64{
		"InitProducerId": 2, "AddPartitionsToTxn": 2, "Produce with verification": 3, "Produce that adds its partition": 4,
		"TxnOffsetCommit": 4, "EndTxn": 2, "EndTxn until read_committed": 3.5,
	})
}

// The next transaction must wait for the markers, however long they take, and for nothing else.
func TestRoundTripsOfTheNextTransaction(t *testing.T) {
	for _, roundTrip := range []time.Duration{zoneRoundTrip, 80 * time.Millisecond} {
		r, counts := newTripRun(t, roundTrip, 3), tripCounts{}
		r.do(func(a *Actor) {
			p := newTripProducer(a, true)
			p.init()
			p.produce()
			p.commit()
			a.PauseFor(time.Second)
			for range 7 {
				counts.time(a, "a whole transaction", func() { p.produce(); p.commit() })
			}
		})
		r.expect(counts, map[string]float64{"a whole transaction": 6.5})
	}
}

// The topics have one replica, so only the requests between the brokers count.
func TestRoundTripsOfConcurrentTransactions(t *testing.T) {
	r, counts := newTripRun(t, zoneRoundTrip, 1), tripCounts{}
	const producers = 8
	start := r.Now() + time.Second
	for i := range time.Duration(producers) {
		r.Spawn(fmt.Sprint("producer", int(i)), func(a *Actor) {
			p := newTripProducer(a, true)
			p.init()
			for round := range time.Duration(3) {
				at := start + round*time.Second + i*zoneRoundTrip/producers
				var offset int64
				a.PauseFor(at - a.Now())
				counts.time(a, "Produce", func() { offset = p.produce() })
				a.PauseFor(at + tripPause - a.Now())
				p.timeUntilVisible(counts, "EndTxn until read_committed", offset)
				p.commit()
			}
		})
	}
	r.AwaitActors("the producers")
	r.RunFor(time.Second)
	r.must(r.Violation)
	r.expect(counts, map[string]float64{"Produce": 2, "EndTxn until read_committed": 1.5})
}

func TestRoundTripsOfAnOffsetCommit(t *testing.T) {
	r, counts := newTripRun(t, zoneRoundTrip, 3), tripCounts{}
	r.do(func(a *Actor) {
		req := protocol.NewOffsetCommitRequest()
		req.GroupId = "g"
		req.Topics = []protocol.OffsetCommitRequestTopic{{Name: WorkloadTopic, Partitions: []protocol.OffsetCommitRequestPartition{{}}}}
		for range 5 {
			a.PauseFor(tripPause)
			counts.time(a, "OffsetCommit", func() {
				succeed(a, a.Broker(3), 8, req, func(r *protocol.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
			})
		}
	})
	r.expect(counts, map[string]float64{"OffsetCommit": 2})
}

func setRetention(a *Actor, via *Member, ms int) {
	succeed(a, via, 1, &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: int8(image.ResourceTopic), ResourceName: WorkloadTopic,
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: "retention.ms", Value: new(fmt.Sprint(ms))}},
	}}}, func(r *protocol.IncrementalAlterConfigsResponse) int16 { return r.Responses[0].ErrorCode })
}

// awaitImages waits until every broker has loaded a later offset of the metadata log.
func (r *tripRun) awaitImages(a *Actor, after int64) {
	for slices.ContainsFunc(r.Brokers(), func(m *Member) bool { return m.Node.Broker().Image().Provenance.Offset <= after }) {
		a.PauseFor(r.roundTrip / 20)
	}
}

func TestRoundTripsOfAMetadataChange(t *testing.T) {
	r, counts := newTripRun(t, zoneRoundTrip, 3), tripCounts{}
	r.do(func(a *Actor) {
		a.Connect()
		for i := range 5 {
			a.PauseFor(tripPause)
			r.Spawn("watcher", func(a *Actor) {
				counts.time(a, "config change on all brokers", func() { r.awaitImages(a, r.NewestImage().Provenance.Offset) })
			})
			counts.time(a, "config change", func() { setRetention(a, a.Broker(1), 2e9+i) })

			a.PauseFor(tripPause)
			r.Spawn("earlier", func(a *Actor) { setRetention(a, a.Broker(2), 3e9+i) })
			a.PauseFor(zoneRoundTrip / 4)
			counts.time(a, "config change behind another", func() { setRetention(a, a.Broker(1), 4e9+i) })

			a.PauseFor(2 * tripPause)
			topic := fmt.Sprint("new", i)
			a.Send("admin", a.Broker(2), CreateOn(topic, []int32{1, 2, 3}), 7, func(protocol.Response, error) {})
			counts.time(a, "CreateTopics until acks=all", func() { r.writeUntilAcknowledged(a, a.Broker(1), topic) })
		}
	})
	r.expect(counts, map[string]float64{
		"config change": 3, "config change on all brokers": 2.5,
		"config change behind another": 4, "CreateTopics until acks=all": 4.5,
	})
}

// The controller has closed the brokers' idle connections.
func TestRoundTripsOfARareMetadataChange(t *testing.T) {
	r, counts := newTripRun(t, zoneRoundTrip, 3, "connections.max.idle.ms=10000"), tripCounts{}
	r.RunFor(12 * time.Second)
	r.do(func(a *Actor) {
		a.Connect()
		for i, m := range r.Brokers() {
			a.PauseFor(tripPause)
			counts.time(a, "config change", func() { setRetention(a, m, 1e9+i) })
		}
	})
	r.expect(counts, map[string]float64{"config change": 3})
}

// Broker 2 takes over from broker 1. The other brokers already follow it for another partition.
func TestRoundTripsOfALeaderChange(t *testing.T) {
	for name, c := range map[string]struct {
		limit  float64
		change func(r *tripRun, a *Actor)
	}{
		"preferred election": {4.5, func(r *tripRun, a *Actor) {
			a.Send(a.Name, r.Broker(3), &protocol.ElectLeadersRequest{TimeoutMs: 4000}, 2, func(protocol.Response, error) {})
		}},
		"controlled shutdown": {4, func(r *tripRun, _ *Actor) {
			m := r.Broker(1)
			m.Machine.Do("stop", func() { m.Node.Shutdown(func() {}) })
		}},
		"kill": {33, func(r *tripRun, _ *Actor) { r.After(0, "kill", func() { r.Kill(r.Broker(1)) }) }},
	} {
		t.Run(name, func(t *testing.T) {
			r, counts := newTripRun(t, zoneRoundTrip, 3), tripCounts{}
			r.do(func(a *Actor) {
				a.Connect()
				succeed(a, r.Broker(3), 0, &protocol.AlterPartitionReassignmentsRequest{
					TimeoutMs: 4000, AllowReplicationFactorChange: true, Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{
						{Name: WorkloadTopic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: []int32{2, 1, 3}}}},
					},
				}, func(r *protocol.AlterPartitionReassignmentsResponse) int16 { return r.ErrorCode })
				a.PauseFor(4 * tripPause)
				c.change(r, a)
				counts.time(a, name, func() { r.writeUntilAcknowledged(a, r.Broker(2), WorkloadTopic) })
			})
			r.expect(counts, map[string]float64{name: c.limit})
		})
	}
}

func TestRoundTripsOfAControllerFailover(t *testing.T) {
	r, counts := newTripRun(t, zoneRoundTrip, 3), tripCounts{}
	r.do((*Actor).Connect)
	r.Kill(r.ActiveController())
	r.do(func(a *Actor) { counts.time(a, "config change", func() { setRetention(a, a.Broker(1), 1e9) }) })
	r.expect(counts, map[string]float64{"config change": 11})
}

package txn

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
)

const fsyncJob = "fsync coordinator log"

// begin starts a transition. The result is empty until the response has come.
func (r *rig) begin(id string, step transition) (result *string) {
	result = new(string)
	r.svc.run("test", id, nil, step, func(_ transaction, err error) { *result = kerr.Name(kerr.Code(err)) })
	r.world.RunFor(time.Millisecond)
	return result
}

func join(index int32) transition {
	return func(t transaction, in input) (*transaction, error) {
		return t.addPartitions(in, t.producer, []Partition{{"t", index}}, version2)
	}
}

func abort(t transaction, in input) (*transaction, error) { return t.endV2(in, Producer{7, 0}, false) }

func TestJoiningPartitionsShareAnFsync(t *testing.T) {
	r := newRig(t, 0, 60_000)
	log, release := r.logs.Partition(0), r.world.Node("n").HoldJobs(fsyncJob)
	before := log.Fsyncs()
	var results []*string
	for i := range 20 {
		id := fmt.Sprint("id", i)
		r.expect(*r.begin(id, func(t transaction, in input) (*transaction, error) { return t.initProducer(in, noProducer, 1000) }), "NONE")
		results = append(results, r.begin(id, join(0)))
	}
	r.expect(r.enlist(Producer{7, 0}, 0, true), "NONE") // x has joined earlier, so it waits for none of them
	r.expect(*results[0], "")
	release()
	r.world.RunFor(time.Millisecond)
	for _, result := range results {
		r.expect(*result, "NONE")
	}
	r.expect(fmt.Sprint(log.Fsyncs()-before), "1")
}

func TestRepeatedJoinWaitsForTheSameFsync(t *testing.T) {
	r := newRig(t, 0, 60_000)
	r.world.Node("n").HoldJobs(fsyncJob)
	r.begin("x", join(1))
	retry := r.begin("x", join(1))
	verification := r.begin("x", func(t transaction, _ input) (*transaction, error) { return nil, t.checkWriter(Producer{7, 0}) })
	r.world.RunFor(time.Second)
	r.expect(*retry+*verification, "")
	r.svc.OnResignation(0, r.epoch+1)
	r.world.RunFor(time.Millisecond)
	r.expect(*retry, "NOT_COORDINATOR")
}

func TestFsyncRunsBesideTheReplication(t *testing.T) {
	r := newRig(t, 0, 60_000)
	log := r.logs.Partition(0)
	log.Hold()
	result := r.begin("x", join(1))
	if *result != "" || log.DurableEnd() != log.EndOffset() {
		t.Errorf("before the commit, the result is %q, and %d of %d records are durable", *result, log.DurableEnd(), log.EndOffset())
	}
}

func TestAbortOutlastsAHungFsync(t *testing.T) {
	r := newRig(t, 0, 60_000)
	release := r.world.Node("n").HoldJobs(fsyncJob)
	result := r.begin("x", abort)
	r.world.RunFor(time.Minute)
	r.expect(fmt.Sprint(*result, r.markers), "COORDINATOR_NOT_AVAILABLE[]")
	release()
	r.world.RunFor(time.Second)
	r.expect(r.state(), "CompleteAbort {7 1} [7/1 commit=false]")
}

func TestAbortOutlastsAFailedFsync(t *testing.T) {
	r := newRig(t, 0, 60_000)
	log := r.logs.Partition(0)
	log.FailFsyncs(kerr.KafkaStorageError)
	result := r.begin("x", abort)
	r.world.RunFor(5 * time.Second)
	r.expect(fmt.Sprint(*result, r.markers), "NOT_COORDINATOR[]")
	if log.Fsyncs() > 20 {
		t.Errorf("%d fsyncs in five seconds", log.Fsyncs())
	}
	log.FailFsyncs(nil)
	r.world.RunFor(time.Second)
	r.expect(r.state(), "CompleteAbort {7 1} [7/1 commit=false]")
}

// The old coordinator has had no time for its fsync, and a follower never makes one.
func TestNewCoordinatorFsyncsADecisionBeforeItsMarkers(t *testing.T) {
	r := newRig(t, 0, 60_000)
	release := r.world.Node("n").HoldJobs(fsyncJob)
	r.begin("x", abort)
	r.failOver()
	r.expect(fmt.Sprint(r.markers), "[]")
	release()
	r.world.RunFor(time.Second)
	r.expect(fmt.Sprint(r.markers), "[7/1 commit=false]")
}

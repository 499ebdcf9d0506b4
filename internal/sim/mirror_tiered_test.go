package sim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/storage"
)

func tieredAt(url string) []string {
	return slices.Concat(tierSettings, []string{
		"ottla.remote.storage.url=" + url, "log.initial.task.delay.ms=0",
		"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1",
	})
}

// newTieredMirror mirrors topic t, which is all in the source's remote tier, to a tiered topic with two replicas.
func newTieredMirror(t *testing.T) *mirrorRun {
	r := newMirrorRun(t, 1, oneNode(tieredAt("s3://bucket/source")...), Layout{Controllers: 1, Brokers: 3, Settings: append(tieredAt("s3://bucket/mirror"),
		"default.replication.factor=3", "offsets.topic.replication.factor=3", "rlmm.config.remote.log.metadata.topic.replication.factor=3")})
	r.must(r.src.createTopic("t", 1, 1, "remote.storage.enable=true", "local.retention.ms=1000", "retention.ms=86400000", "internal.segment.bytes=2000"))
	r.must(r.src.createTopic("table", 1, 1, "cleanup.policy=compact"))
	r.fillSource(20)
	r.awaitRemote(r.src, 20)
	spec := r.spec("t.*")
	spec.LocalRetentionMs = new(int64(1000))
	r.must(r.create(spec))
	r.awaitRemote(r.dst, 20)
	return r
}

func (r *mirrorRun) fillSource(records int) {
	for range records {
		r.produce(r.src, "t", fmt.Sprint("k=", r.Now(), strings.Repeat("x", 300)))
	}
}

// awaitLogs waits until a check holds for the log of t-0 on every running broker.
func (r *mirrorRun) awaitLogs(c *Cluster, check func(storage.Extent) bool) {
	r.t.Helper()
	r.await(func() error {
		for _, m := range c.Brokers() {
			if p := onlineReplica(m, "t"); p == nil && m.running {
				return fmt.Errorf("%s has no log", m.name)
			} else if p != nil && !check(p.Log().Extent()) {
				return fmt.Errorf("%s has %+v; the partition is %+v", m.name, p.Log().Extent(), r.partition("t", 0))
			}
		}
		return nil
	})
}

// awaitRemote waits until t-0 ends at an offset, and no broker has a record of it on disk.
func (r *mirrorRun) awaitRemote(c *Cluster, end int64) {
	r.t.Helper()
	r.awaitLogs(c, func(e storage.Extent) bool { return e.End == end && e.LocalStart == end })
}

// fetchValues reads t-0 between two offsets as a consumer.
func (r *mirrorRun) fetchValues(c *Cluster, from, to int64) (values [][]byte) {
	r.t.Helper()
	for from < to {
		r.await(func() error {
			leader, _, err := leaderReplica(c, "t", 0)
			if err != nil {
				return err
			}
			req := committedFetch(from, 1<<20)
			req.Topics[0].Topic = "t"
			resp, err := c.request(leader, req, 12)
			if err != nil {
				return err
			}
			p := resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
			if len(p.Records) == 0 {
				return fmt.Errorf("no records at offset %d: %s", from, kerr.Name(p.ErrorCode))
			}
			for _, b := range splitBatches(p.Records) {
				values, from = append(values, fmt.Appendf(nil, "%d %s", b.BaseOffset(), firstValue(b))), b.NextOffset()
			}
			return nil
		})
	}
	return values
}

func (r *mirrorRun) expectSameValues(from, to int64) {
	r.t.Helper()
	r.expect(slices.EqualFunc(r.fetchValues(r.src, from, to), r.fetchValues(r.dst, from, to), bytes.Equal), "the records from %d to %d differ", from, to)
}

// awaitFirstObject waits until the mirror's first remote segment starts between two offsets.
func (r *mirrorRun) awaitFirstObject(low, high int64) {
	r.t.Helper()
	r.await(func() error {
		var got []int64
		for key := range r.Bucket().Objects {
			var base int64
			if strings.HasPrefix(key, "mirror/") && strings.HasSuffix(key, ".log") {
				_, err := fmt.Sscanf(key[strings.LastIndexByte(key, '/')+1:], "%20d", &base)
				r.must(err)
				got = append(got, base)
			}
		}
		if slices.Sort(got); len(got) == 0 || got[0] < low || got[0] > high {
			return fmt.Errorf("the remote segments start at %v, want the first from %d to %d", got, low, high)
		}
		return nil
	})
}

func (r *mirrorRun) replaceLeader() {
	leader, _, err := leaderReplica(r.dst, "t", 0)
	r.must(err)
	r.must(r.dst.Shutdown(leader))
	r.dst.Restart(leader)
	r.RunUntil(time.Minute, r.dst.allRunning)
}

func TestMirrorBetweenTieredTopics(t *testing.T) {
	r := newTieredMirror(t)
	r.expectSameValues(0, 20)
	r.expect(r.setting("table", "remote.storage.enable") == "" && r.setting("table", "cleanup.policy") == "compact", "the compacted topic is tiered or missing")
	r.must(r.setTopicConfig(r.dst, "t", "remote.log.delete.on.disable", "true"))
	err := r.setTopicConfig(r.dst, "t", "remote.storage.enable", "false")
	r.expect(errors.Is(err, kerr.PolicyViolation), "dropping the remote tier got %v", err)

	// The new leader has its last batch only in the remote tier.
	r.replaceLeader()
	r.fillSource(10)
	r.awaitRemote(r.dst, 30)
	r.awaitFirstObject(0, 0)
	r.expectSameValues(0, 30)

	r.must(r.deleteRecords(r.src, "t", 25))
	r.awaitLogs(r.dst, func(e storage.Extent) bool { return e.Start == 25 })
	r.awaitFirstObject(20, 25)

	// The source deletes records that the mirror has not seen, while a follower is down.
	r.must(r.do(protocol.MirrorPause))
	leader, _, err := leaderReplica(r.dst, "t", 0)
	r.must(err)
	absent := r.dst.broker(2 + (leader.ID+1)%2) // not broker 1, which gets the requests
	r.must(r.dst.Shutdown(absent))
	r.fillSource(10)
	r.must(r.deleteRecords(r.src, "t", 35))
	r.await(func() error { return r.do(protocol.MirrorResume) }) // it asks a random broker
	r.awaitRemote(r.dst, 40)
	r.dst.Restart(absent)
	r.RunUntil(time.Minute, r.dst.allRunning)
	r.awaitLogs(r.dst, func(e storage.Extent) bool { return e.Start == 35 && e.End == 40 })
	r.awaitFirstObject(35, 35)
	r.replaceLeader()
	r.expectSameValues(35, 40)

	// The source's retention is below the local one that an operator has set here.
	r.must(errors.Join(r.setTopicConfig(r.dst, "t", "local.retention.ms", "-1"), r.setTopicConfig(r.dst, "t", "remote.copy.lag.ms", "90000000")))
	r.promote(mirrorapi.Promotion{})
	r.expect(r.setting("t", "retention.ms") == "86400000" && r.setting("t", "local.retention.ms") == "-2", "the retention is not the source's")
	r.produce(r.dst, "t", "k=new")
	r.expect(len(r.fetchValues(r.dst, 35, 41)) == 6, "the promoted topic lacks records")
}

func TestMirrorComparesARemoteLastBatch(t *testing.T) {
	r := newMirrorRun(t, 1, oneNode(), oneNode(tieredAt("s3://bucket/mirror")...))
	r.must(r.src.createTopic("t", 1, 1))
	r.fillSource(3)
	r.must(r.create(r.spec("t")))
	r.awaitSame("t")
	r.must(r.alterMirror(mirrorapi.Spec{LocalRetentionMs: new(int64(1000))}))
	r.awaitRemote(r.dst, 3)

	r.must(r.dst.Shutdown(r.dst.broker(1)))
	_, p, err := leaderReplica(r.src, "t", 0)
	r.must(err)
	r.src.broker(1).machine.Do("lose a record", func() { err = p.Log().TruncateTo(2) })
	r.RunFor(time.Second)
	r.must(err)
	r.fillSource(2)
	r.dst.Restart(r.dst.broker(1))
	r.RunUntil(time.Minute, r.dst.allRunning)
	r.awaitState("t", mirrorapi.Stopped, "differs from the mirror at offset 2")
}

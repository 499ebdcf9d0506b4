package mirror_test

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
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

func tieredAt(url string) []string {
	return slices.Concat(TierSettings, []string{
		"ottla.remote.storage.url=" + url, "log.initial.task.delay.ms=0",
		"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1",
	})
}

// newTieredMirror mirrors topic t, which is all in the source's remote tier, to a tiered topic with two replicas.
func newTieredMirror(t *testing.T) *mirrorRun {
	r := newMirrorRun(t, 1, OneNode(tieredAt("s3://bucket/source")...), Layout{Controllers: 1, Brokers: 3, Settings: append(tieredAt("s3://bucket/mirror"),
		"default.replication.factor=3", "offsets.topic.replication.factor=3", "rlmm.config.remote.log.metadata.topic.replication.factor=3")})
	r.Must(r.Src.CreateTopic("t", 1, 1, "remote.storage.enable=true", "local.retention.ms=1000", "retention.ms=86400000", "internal.segment.bytes=2000"))
	r.Must(r.Src.CreateTopic("table", 1, 1, "cleanup.policy=compact"))
	r.fillSource(20)
	r.awaitRemote(r.Src, 20)
	spec := r.spec("t.*")
	spec.LocalRetentionMs = new(int64(1000))
	r.Must(r.create(spec))
	r.awaitRemote(r.Dst, 20)
	return r
}

func (r *mirrorRun) fillSource(records int) {
	for range records {
		r.Produce(r.Src, "t", fmt.Sprint("k=", r.Now(), strings.Repeat("x", 300)))
	}
}

// awaitLogs waits until a check holds for the log of t-0 on every running broker.
func (r *mirrorRun) awaitLogs(c *Cluster, check func(storage.Extent) bool) {
	r.T.Helper()
	r.Await(func() error {
		for _, m := range c.Brokers() {
			if p := OnlineReplica(m, "t"); p == nil && m.Running {
				return fmt.Errorf("%s has no log", m.Name)
			} else if p != nil && !check(p.Log().Extent()) {
				return fmt.Errorf("%s has %+v; the partition is %+v", m.Name, p.Log().Extent(), r.partition("t", 0))
			}
		}
		return nil
	})
}

// awaitRemote waits until t-0 ends at an offset, and no broker has a record of it on disk.
func (r *mirrorRun) awaitRemote(c *Cluster, end int64) {
	r.T.Helper()
	r.awaitLogs(c, func(e storage.Extent) bool { return e.End == end && e.LocalStart == end })
}

// fetchValues reads t-0 between two offsets as a consumer.
func (r *mirrorRun) fetchValues(c *Cluster, from, to int64) (values [][]byte) {
	r.T.Helper()
	for from < to {
		r.Await(func() error {
			leader, _, err := LeaderReplica(c, "t", 0)
			if err != nil {
				return err
			}
			req := CommittedFetch(from, 1<<20)
			req.Topics[0].Topic = "t"
			resp, err := c.Request(leader, req, 12)
			if err != nil {
				return err
			}
			p := resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
			if len(p.Records) == 0 {
				return fmt.Errorf("no records at offset %d: %s", from, kerr.Name(p.ErrorCode))
			}
			for _, b := range SplitBatches(p.Records) {
				values, from = append(values, fmt.Appendf(nil, "%d %s", b.BaseOffset(), FirstValue(b))), b.NextOffset()
			}
			return nil
		})
	}
	return values
}

func (r *mirrorRun) expectSameValues(from, to int64) {
	r.T.Helper()
	r.Expect(slices.EqualFunc(r.fetchValues(r.Src, from, to), r.fetchValues(r.Dst, from, to), bytes.Equal), "the records from %d to %d differ", from, to)
}

// awaitFirstObject waits until the mirror's first remote segment starts between two offsets.
func (r *mirrorRun) awaitFirstObject(low, high int64) {
	r.T.Helper()
	r.Await(func() error {
		var got []int64
		for key := range r.Bucket().Objects {
			var base int64
			if strings.HasPrefix(key, "mirror/") && strings.HasSuffix(key, ".log") {
				_, err := fmt.Sscanf(key[strings.LastIndexByte(key, '/')+1:], "%20d", &base)
				r.Must(err)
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
	leader, _, err := LeaderReplica(r.Dst, "t", 0)
	r.Must(err)
	r.Must(r.Dst.Shutdown(leader))
	r.Dst.Restart(leader)
	r.RunUntil(time.Minute, r.Dst.AllRunning)
}

func TestMirrorBetweenTieredTopics(t *testing.T) {
	r := newTieredMirror(t)
	r.expectSameValues(0, 20)
	r.Expect(r.Setting("table", "remote.storage.enable") == "" && r.Setting("table", "cleanup.policy") == "compact", "the compacted topic is tiered or missing")
	r.Must(r.SetTopicConfig(r.Dst, "t", "remote.log.delete.on.disable", "true"))
	err := r.SetTopicConfig(r.Dst, "t", "remote.storage.enable", "false")
	r.Expect(errors.Is(err, kerr.PolicyViolation), "dropping the remote tier got %v", err)

	// The new leader has its last batch only in the remote tier.
	r.replaceLeader()
	r.fillSource(10)
	r.awaitRemote(r.Dst, 30)
	r.awaitFirstObject(0, 0)
	r.expectSameValues(0, 30)

	r.Must(r.DeleteRecords(r.Src, "t", 25))
	r.awaitLogs(r.Dst, func(e storage.Extent) bool { return e.Start == 25 })
	r.awaitFirstObject(20, 25)

	// The source deletes records that the mirror has not seen, while a follower is down.
	r.Must(r.do(protocol.MirrorPause))
	leader, _, err := LeaderReplica(r.Dst, "t", 0)
	r.Must(err)
	absent := r.Dst.Broker(2 + (leader.ID+1)%2) // not broker 1, which gets the requests
	r.Must(r.Dst.Shutdown(absent))
	r.fillSource(10)
	r.Must(r.DeleteRecords(r.Src, "t", 35))
	r.Await(func() error { return r.do(protocol.MirrorResume) }) // it asks a random broker
	r.awaitRemote(r.Dst, 40)
	r.Dst.Restart(absent)
	r.RunUntil(time.Minute, r.Dst.AllRunning)
	r.awaitLogs(r.Dst, func(e storage.Extent) bool { return e.Start == 35 && e.End == 40 })
	r.awaitFirstObject(35, 35)
	r.replaceLeader()
	r.expectSameValues(35, 40)

	// The source's retention is below the local one that an operator has set here.
	r.Must(errors.Join(r.SetTopicConfig(r.Dst, "t", "local.retention.ms", "-1"), r.SetTopicConfig(r.Dst, "t", "remote.copy.lag.ms", "90000000")))
	r.promote(mirrorapi.Promotion{})
	r.Expect(r.Setting("t", "retention.ms") == "86400000" && r.Setting("t", "local.retention.ms") == "-2", "the retention is not the source's")
	r.Produce(r.Dst, "t", "k=new")
	r.Expect(len(r.fetchValues(r.Dst, 35, 41)) == 6, "the promoted topic lacks records")
}

func TestMirrorComparesARemoteLastBatch(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode(), OneNode(tieredAt("s3://bucket/mirror")...))
	r.Must(r.Src.CreateTopic("t", 1, 1))
	r.fillSource(3)
	r.Must(r.create(r.spec("t")))
	r.awaitSame("t")
	r.Must(r.alterMirror(mirrorapi.Spec{LocalRetentionMs: new(int64(1000))}))
	r.awaitRemote(r.Dst, 3)

	r.Must(r.Dst.Shutdown(r.Dst.Broker(1)))
	_, p, err := LeaderReplica(r.Src, "t", 0)
	r.Must(err)
	r.Src.Broker(1).Machine.Do("lose a record", func() { err = p.Log().TruncateTo(2) })
	r.RunFor(time.Second)
	r.Must(err)
	r.fillSource(2)
	r.Dst.Restart(r.Dst.Broker(1))
	r.RunUntil(time.Minute, r.Dst.AllRunning)
	r.awaitState("t", mirrorapi.Stopped, "differs from the mirror at offset 2")
}

package mirror_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// mirrorRun adds this package's own steps to a MirrorRun.
type mirrorRun struct{ *MirrorRun }

func newMirrorRun(t *testing.T, seed uint64, src, dst Layout) *mirrorRun {
	t.Helper()
	return &mirrorRun{NewMirrorRun(t, seed, src, dst)}
}

// askMirror sends a request of the Mirror API to a random broker, once.
func askMirror[Resp, Req any](r *mirrorRun, op protocol.MirrorOp, body Req) (Resp, error) {
	var a Response
	r.Dst.Client.Do("ask", func() {
		conn := rpc.NewClient(r.Dst.Client, r.Dst.Broker(-1).Addr, "sim")
		conn.Send(mirrorapi.Request(op, body), 0, 20*time.Second, func(resp protocol.Response, err error) {
			a = Response{Resp: resp, Err: err, Done: true}
			conn.Close()
		})
	})
	r.RunUntil(time.Minute, func() bool { return a.Done })
	return mirrorapi.Result[Resp](a.Resp, a.Err)
}

func (r *mirrorRun) spec(topics string) mirrorapi.Spec {
	spec := mirrorapi.Spec{Mirror: MirrorName, Topics: &topics}
	for _, m := range r.Src.Brokers() {
		spec.Source = append(spec.Source, m.Addr)
	}
	return spec
}

func (r *mirrorRun) create(spec mirrorapi.Spec) error {
	_, err := askMirror[mirrorapi.Plan](r, protocol.MirrorCreate, spec)
	return err
}

func (r *mirrorRun) do(op protocol.MirrorOp) error {
	_, err := askMirror[mirrorapi.Empty](r, op, mirrorapi.Name{Mirror: MirrorName})
	return err
}

// partition returns the description of a partition, which is empty if that fails.
func (r *mirrorRun) partition(topic string, index int) mirrorapi.Partition {
	mirrors, _ := askMirror[[]mirrorapi.Mirror](r, protocol.MirrorDescribe, mirrorapi.Name{Mirror: MirrorName})
	for _, m := range mirrors {
		for _, t := range m.Topics {
			if t.Name == topic && index < len(t.Partitions) {
				return t.Partitions[index]
			}
		}
	}
	return mirrorapi.Partition{}
}

func (r *mirrorRun) awaitState(topic, state, cause string) {
	r.T.Helper()
	r.Await(func() error {
		if p := r.partition(topic, 0); p.State != state || !strings.Contains(p.Cause, cause) {
			return fmt.Errorf("%s-0 is %q because of %q, want %q and %q", topic, p.State, p.Cause, state, cause)
		}
		return nil
	})
}

// attempt makes one attempt at a promotion, and returns an error unless that is done.
func (r *mirrorRun) attempt(p mirrorapi.Promotion) (mirrorapi.Progress, error) {
	p.Mirror = MirrorName
	progress, err := askMirror[mirrorapi.Progress](r, protocol.MirrorPromote, p)
	if err == nil && !progress.Done {
		err = fmt.Errorf("the promotion waits: %q", progress.Waiting)
	}
	return progress, err
}

func (r *mirrorRun) promote(p mirrorapi.Promotion) (progress mirrorapi.Progress) {
	r.T.Helper()
	r.Await(func() (err error) {
		progress, err = r.attempt(p)
		return err
	})
	r.RunFor(100 * time.Millisecond) // for the other brokers
	return progress
}

func (r *mirrorRun) hasCondition(kind condition.Kind) error {
	for _, m := range r.Dst.Brokers() {
		if active, _ := m.Node.Conditions().Count(kind); active > 0 {
			return nil
		}
	}
	return fmt.Errorf("no broker has the condition %s", kind)
}

// committedRecords describes a partition's committed records, markers included, with the source's producer ids.
func committedRecords(c *Cluster, topic string, index int32) (lines []string, start, end int64, err error) {
	_, p, err := LeaderReplica(c, topic, index)
	if err != nil || p.Log() == nil {
		return nil, 0, 0, errors.Join(err, errors.New("no log"))
	}
	log := p.Log()
	start, end = log.StartOffset(), log.HighWatermark()
	for offset := start; offset < end; {
		region, err := log.Read(offset, math.MaxInt32, true, end)
		if err != nil {
			return nil, 0, 0, err
		}
		b, err := region.Bytes()
		if region.Release(); err != nil || len(b) == 0 {
			return lines, start, end, err
		}
		for batch, rest, err := record.Next(b); err == nil; batch, rest, err = record.Next(rest) {
			lines = append(lines, describeRecords(batch, start)...)
			offset = batch.NextOffset()
		}
	}
	return lines, start, end, nil
}

// describeRecords returns a line for each of a batch's records from an offset on.
func describeRecords(batch record.Batch, start int64) (lines []string) {
	var rec record.Record
	for it := batch.Iter(new(record.Decompressor)); it.Next(&rec); {
		if rec.Offset >= start {
			lines = append(lines, fmt.Sprintf("%d %q=%q at %d by %d/%d %s", rec.Offset, rec.Key, rec.Value, rec.Timestamp,
				batch.ProducerID()%replica.FirstMirroredProducerID, batch.ProducerEpoch(), batch.Compression()))
		}
	}
	return lines
}

// sameRecords fails unless a topic has the same partitions, offsets and records on both sides.
func (r *mirrorRun) sameRecords(topic string) error {
	for i := range r.Src.NewestImage().Topics.ByName(topic).Partitions {
		want, wantStart, wantEnd, srcErr := committedRecords(r.Src, topic, int32(i))
		got, start, end, err := committedRecords(r.Dst, topic, int32(i))
		if err = errors.Join(srcErr, err); err != nil {
			return err
		}
		if start != wantStart || end != wantEnd || !slices.Equal(got, want) {
			return fmt.Errorf("%s-%d has %d records in [%d, %d), and the source %d in [%d, %d); it is %+v",
				topic, i, len(got), start, end, len(want), wantStart, wantEnd, r.partition(topic, i))
		}
	}
	return nil
}

func (r *mirrorRun) awaitSame(topics ...string) {
	r.T.Helper()
	for _, topic := range topics {
		r.Await(func() error { return r.sameRecords(topic) })
	}
}

// sameTable fails unless partition 0 of a compacted topic has the same end and the same last values on both sides.
func (r *mirrorRun) sameTable(topic string) error {
	want, _, wantEnd, srcErr := committedRecords(r.Src, topic, 0)
	got, _, end, err := committedRecords(r.Dst, topic, 0)
	if err = errors.Join(srcErr, err); err == nil && (end != wantEnd || !slices.Equal(tableOf(got), tableOf(want))) {
		err = fmt.Errorf("the mirror has %q, and the source %q", got, want)
	}
	return err
}

func (r *mirrorRun) addPartitions(c *Cluster, topic string, count int32) error {
	req := &protocol.CreatePartitionsRequest{TimeoutMs: 1000, Topics: []protocol.CreatePartitionsRequestCreatePartitionsTopic{{Name: topic, Count: count}}}
	resp, err := c.Request(c.Broker(1), req, 3)
	r.Must(err)
	return kerr.FromCode(resp.(*protocol.CreatePartitionsResponse).Results[0].ErrorCode)
}

// cutLink cuts the network between the two clusters.
func (r *mirrorRun) cutLink() {
	for _, a := range r.Src.Members {
		for _, b := range r.Dst.Members {
			r.Cut(a.Name, b.Name)
			r.Cut(b.Name, a.Name)
		}
	}
}

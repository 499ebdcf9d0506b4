package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// TestTransactionSeeds checks that a read_committed consumer never sees an aborted or torn
// transaction, that no acknowledged commit is lost, that offsets commit with their records, and that
// no last stable offset stays stuck.
func TestTransactionSeeds(t *testing.T) {
	runSeeds(t, []string{group.OffsetsTopic, txn.StateTopic}, transactionWorkload,
		"committed transaction", "failed transaction", "late request", "failover after a marker")
}

func transactionWorkload(r *workloadRun) func(*actor) error {
	ids := []string{"a", "b", "c", "d"}
	l := &ledger{commitSent: map[string]bool{}}
	for i := range len(ids) + 2 {
		r.spawn(fmt.Sprint("counter", i), func(a *actor) { (&counter{actor: a, ledger: l, id: ids[i%len(ids)], v2: r.Workload.Chance(0.6)}).run() })
	}
	readers := make([]committedReader, workloadPartitions)
	for p := range readers {
		readers[p] = committedReader{partition: int32(p), open: map[int64]bool{}}
		r.spawn(fmt.Sprint("reader", p), func(a *actor) {
			for !a.stopping {
				readers[p].poll(a)
			}
		})
	}
	return func(a *actor) error { return l.check(a, ids, readers) }
}

func (l *ledger) check(a *actor, ids []string, readers []committedReader) error {
	for i := range readers {
		r := &readers[i]
		for deadline := a.Now() + 2*time.Minute; !r.poll(a); {
			if a.Now() > deadline {
				return fmt.Errorf("the last stable offset of partition %d is stuck at %d", i, r.offset)
			}
		}
		counts, err := l.checkValues(r.values)
		if err != nil {
			return fmt.Errorf("partition %d: %w", i, err)
		}
		if slices.Sort(r.values); !slices.Equal(r.values, readers[0].values) {
			return fmt.Errorf("torn transaction: partitions 0 and %d differ", i)
		}
		for _, id := range ids {
			if offset := a.committedOffset(id); offset != counts[id] {
				return fmt.Errorf("torn transaction: %s committed %d records and offset %d", id, counts[id], offset)
			}
		}
	}
	return nil
}

// checkValues checks what was read from one partition, and counts it by transactional id.
func (l *ledger) checkValues(values []string) (map[string]int64, error) {
	counts, seen := map[string]int64{}, map[string]bool{}
	for _, v := range values {
		id, _, _ := strings.Cut(v, "/")
		switch {
		case !l.commitSent[v]:
			return nil, fmt.Errorf("aborted read of %s", v)
		case !strings.HasPrefix(v, fmt.Sprintf("%s/%d/", id, counts[id])):
			return nil, fmt.Errorf("not exactly once: read %s where count %d is due", v, counts[id])
		}
		counts[id]++
		seen[v] = true
	}
	for _, v := range l.acknowledged {
		if !seen[v] {
			return nil, fmt.Errorf("lost commit of %s", v)
		}
	}
	return counts, nil
}

// committedReader is a read_committed consumer of one partition.
type committedReader struct {
	partition int32
	offset    int64
	values    []string
	open      map[int64]bool // by producer id: its last batch was not a marker
}

// poll fetches once and reports whether the reader has reached the high watermark.
func (r *committedReader) poll(a *actor) (atEnd bool) {
	a.sleep(5 * retryBackoff)
	req := fetchRequest(workloadTopic, r.partition, r.offset)
	req.IsolationLevel = 1
	resp, err := retry(a, a.leader(workloadTopic, r.partition), 12, req, func(r *protocol.FetchResponse) int16 { return r.Responses[0].Partitions[0].ErrorCode })
	if err != nil { // OFFSET_OUT_OF_RANGE from a deposed leader
		clear(a.routes)
		return false
	}
	p := resp.Responses[0].Partitions[0]
	for batch, rest, err := record.Next(p.Records); err == nil; batch, rest, err = record.Next(rest) {
		covers := func(t protocol.FetchResponseAbortedTransaction) bool {
			return t.ProducerId == batch.ProducerID() && t.FirstOffset <= batch.BaseOffset()
		}
		if r.open[batch.ProducerID()] && !batch.IsControl() { // a transaction writes one batch per partition
			a.fail(fmt.Errorf("lost marker before offset %d of partition %d", batch.BaseOffset(), r.partition))
		}
		r.open[batch.ProducerID()] = !batch.IsControl()
		var rec record.Record
		if it := batch.Iter(nil); batch.IsControl() {
			p.AbortedTransactions = slices.DeleteFunc(p.AbortedTransactions, covers)
		} else if it.Next(&rec) && !slices.ContainsFunc(p.AbortedTransactions, covers) {
			r.values = append(r.values, string(rec.Value))
		}
		r.offset = batch.NextOffset()
	}
	return r.offset == p.HighWatermark
}

package reader

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
	"github.com/ottla-io/ottla/internal/uuid"
)

// uploadTransactions stores one segment per word, without transaction index and TxnIndexEmpty. The
// letters are batches: d, c and a are data, commit and abort of one producer; capitals of another.
func (f *fixture) uploadTransactions(log string) (spans catalog.Spans) {
	producers, offset := producer.NewState(math.MaxInt64), int64(0)
	for i, word := range strings.Fields(log) {
		s := &catalog.Segment{ID: uuid.UUID{byte(i)}, Base: offset}
		var records []byte
		for _, letter := range word {
			batch := transactionalBatch(offset, letter)
			marker, _ := producer.MarkerOf(batch)
			producers.Update(batch, marker)
			records, offset = append(records, batch...), offset+1
		}
		s.Next, s.Size = offset, int64(len(records))
		for i, content := range [][]byte{records, nil, nil, producers.EncodeSnapshot()} {
			f.w.Bucket().Objects[objects.Local{}.Keys(s)[i]] = content
		}
		spans = append(spans, catalog.Span{Segment: s, From: s.Base, To: s.Next})
	}
	return spans
}

func transactionalBatch(offset int64, letter rune) record.Batch {
	id := int64(1)
	if letter < 'a' {
		id, letter = 2, letter-'A'+'a'
	}
	b := record.NewBuilder(offset, record.None)
	b.SetProducer(id, 0, 0)
	if b.SetTransactional(); letter == 'd' {
		b.Append(0, nil, make([]byte, 1000))
	} else {
		b.AppendEndTxn(0, id, 0, record.EndTxn{Commit: letter == 'c'})
	}
	batch, _ := b.Build()
	return batch
}

func TestAMissingTransactionIndexFailsOnlyIfItHadEntries(t *testing.T) {
	long := strings.Repeat("d", 5*testCache/1000)
	for _, c := range []struct {
		name, log string
		want      error
	}{
		{"commits", "ddc dc", nil},
		{"a commit in a later segment", "dd dd c", nil},
		{"aborts without records", "dA Aca", nil},
		{"an abort after the read is decided", "dc da", nil},
		{"a commit beyond the cache", long + "c", nil},
		{"an abort", "dda", env.ErrObjectMissing},
		{"an abort in a later segment", "dd DC a", env.ErrObjectMissing},
		{"an abort beyond the cache", long + "a", env.ErrObjectMissing},
	} {
		f := newFixture(t)
		spans := f.uploadTransactions(c.log)
		end := spans[len(spans)-1].To
		var got Records
		var err error
		var poll func()
		poll = func() {
			got, err = f.Fetch(Fetch{Spans: spans, UpTo: end, LocalStart: end, MinOne: true, ReadCommitted: true}, poll)
			got.Release()
		}
		f.node.Do("fetch", poll)
		f.w.RunUntil(time.Minute, func() bool { return f.chunks.bytes > testCache })
		if !errors.Is(err, c.want) || (got.Len > 0) != (c.want == nil) || len(got.Aborted) > 0 {
			t.Errorf("%s: %d bytes, aborted %v, error %v", c.name, got.Len, got.Aborted, err)
		}
	}
}

package reader

import (
	"encoding/binary"
	"errors"
	"io"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/index"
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
		s := &catalog.Segment{PartitionID: new(catalog.PartitionID), ID: uuid.UUID{byte(i), byte(i >> 8)}, Base: offset}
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

// fetchOnce repeats a Fetch until it has a result.
func (f *fixture) fetchOnce(fetch Fetch) (got Records, err error) {
	end := fetch.Spans[len(fetch.Spans)-1].To
	fetch.UpTo, fetch.LocalStart, fetch.MinOne, err = end, end, true, ErrPending
	var poll func()
	poll = func() {
		got, err = f.Fetch(fetch, poll)
		got.Release()
	}
	f.node.Do("fetch", poll)
	f.w.RunUntil(10*time.Minute, func() bool { return !errors.Is(err, ErrPending) })
	return got, err
}

func txnIndexOf(entries ...index.TxnEntry) (file []byte) {
	for _, e := range entries {
		file = append(file, 0, 0)
		for _, field := range []int64{e.ProducerID, e.First, e.Last, e.LastStable} {
			file = binary.BigEndian.AppendUint64(file, uint64(field))
		}
	}
	return file
}

func TestATransactionIndexThatIsCutBetweenEntriesIsCorrupt(t *testing.T) {
	long := strings.Repeat("D", 20)
	first := index.TxnEntry{ProducerID: 1, First: 0, Last: 1, LastStable: 2}
	for _, c := range []struct {
		name, log string
		lost      []index.TxnEntry
	}{
		{"whole", "dadc" + long, nil},
		{"whole, with an abort without records", "dadc" + long + "a", nil},
		{"cut", "dada", []index.TxnEntry{{ProducerID: 1, First: 2, Last: 3, LastStable: 4}}},
		{"cut beyond the first chunk", "dad" + long + "a", []index.TxnEntry{{ProducerID: 1, First: 2, Last: 23, LastStable: 3}}},
	} {
		for _, noted := range []bool{false, true} {
			f := newFixture(t)
			spans := f.uploadTransactions(c.log)
			if noted {
				spans[0].Segment = spans[0].WithNotes(catalog.Notes{TxnIndexCRC: catalog.Checksum(txnIndexOf(append([]index.TxnEntry{first}, c.lost...)...))})
			}
			keys := objects.Local{}.Keys(spans[0].Segment)
			f.w.Bucket().Objects[keys[len(keys)-1]] = txnIndexOf(first)
			got, err := f.fetchOnce(Fetch{Spans: spans, Offset: 2, ReadCommitted: true})
			if cut := len(c.lost) > 0; errors.Is(err, objects.ErrCorrupt) != cut || (got.Len > 0) == cut {
				t.Errorf("%s, with a checksum %t: %d bytes, error %v", c.name, noted, got.Len, err)
			}
		}
	}
}

// Kafka 3.9 does not record TxnIndexEmpty, so that only a download tells whether a segment has an index.
func TestTheSearchForAbortsResumesAndEndsEarly(t *testing.T) {
	const segments = 2*memoGeneration + 100
	for _, c := range []struct {
		name, log        string
		aborted, maxGets int
	}{
		{"a transaction across all segments", "d " + strings.Repeat("DC ", segments) + "a", 1, 2*segments + 20},
		{"a short transaction", "d c " + strings.Repeat("DC ", segments), 0, 20},
	} {
		f := newFixture(t)
		f.layout = objects.Aiven{ChunkBytes: testChunk}
		spans := f.uploadTransactions(c.log)
		for i, span := range spans {
			var txns []byte
			if i == len(spans)-1 && c.aborted > 0 {
				txns = txnIndexOf(index.TxnEntry{ProducerID: 1, Last: span.Base, LastStable: span.Next})
			}
			f.repack(span.Segment, txns)
		}
		got, err := f.fetchOnce(Fetch{Spans: spans, ReadCommitted: true})
		if gets := f.w.Counted("object get"); err != nil || len(got.Aborted) != c.aborted || gets > c.maxGets || f.indexes.bytes > 2*testCache {
			t.Errorf("%s: aborted %v after %d downloads, with %d bytes cached: %v", c.name, got.Aborted, gets, f.indexes.bytes, err)
		}
	}
}

// repack stores an uploaded segment in the fixture's layout.
func (f *fixture) repack(s *catalog.Segment, txns []byte) {
	store, keys, packed := f.w.Bucket().Objects, objects.Local{}.Keys(s), *s
	packed.TxnIndexEmpty = txns == nil
	files := objects.Files{Records: objects.InMemory(store[keys[0]])}
	for i := range files.Indexes {
		files.Indexes[i] = objects.InMemory(store[keys[i+1]])
	}
	files.Indexes[objects.TxnIndex] = objects.InMemory(txns)
	all, _ := f.layout.Pack(&packed, files)
	for _, o := range all {
		store[o.Key], _ = io.ReadAll(o.Body)
	}
}

func TestATransactionIndexIsParsedOncePerDownload(t *testing.T) {
	const aborts = 1000
	f := newFixture(t)
	spans := f.uploadTransactions(strings.Repeat("da", aborts))
	var entries []index.TxnEntry
	for i := range int64(aborts) {
		entries = append(entries, index.TxnEntry{ProducerID: 1, First: 2 * i, Last: 2*i + 1, LastStable: 2*i + 2})
	}
	keys := objects.Local{}.Keys(spans[0].Segment)
	f.w.Bucket().Objects[keys[len(keys)-1]] = txnIndexOf(entries...)
	fetch := Fetch{Spans: spans, Offset: 4, ReadCommitted: true}
	if _, err := f.fetchOnce(fetch); err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got, err := f.fetchOnce(fetch)
	runtime.ReadMemStats(&after)
	if err != nil || len(got.Aborted) != 1 || got.Aborted[0].FirstOffset != 4 {
		t.Errorf("aborted %v, error %v", got.Aborted, err)
	}
	if bytes := after.TotalAlloc - before.TotalAlloc; bytes > aborts*index.TxnEntrySize/2 {
		t.Errorf("the second Fetch has allocated %d bytes", bytes)
	}
	f.indexes.evict(0, func(*entry) bool { return true })
	if f.indexes.bytes != 0 {
		t.Errorf("the empty cache counts %d bytes", f.indexes.bytes)
	}
}

package reader

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	testChunk = 8 << 10
	testCache = 100 << 10
)

// fixture is a Reader on the simulated store.
type fixture struct {
	*Reader
	t        *testing.T
	w        *sim.World
	node     *sim.Node
	segments byte
}

func newFixture(t *testing.T) *fixture {
	w := sim.NewWorld(1, sim.Options{})
	node := w.NewNode("n")
	store, _ := node.OpenObjectStore(env.ObjectStoreOptions{})
	return &fixture{t: t, w: w, node: node, Reader: New(node, store, objects.Local{}, Options{
		ChunkBytes: testChunk, ReadAheadBytes: 2 * testChunk, ChunkCacheBytes: testCache, IndexCacheBytes: testCache,
		ChunkTTL: -1, IndexTTL: -1, Concurrency: 3, MaxPending: 10,
	})}
}

// upload stores offsets [base, next) of a log in which producer n wrote offset n, without indexes.
func (f *fixture) upload(base, next int64) *catalog.Segment {
	var records []byte
	producers := producer.NewState(math.MaxInt64)
	for offset := range next {
		b := record.NewBuilder(offset, record.None)
		b.SetProducer(offset, 0, 0)
		b.Append(offset, nil, make([]byte, 1000))
		batch, _ := b.Build()
		if producers.Update(batch, nil); offset >= base {
			records = append(records, batch...)
		}
	}
	f.segments++
	s := catalog.Segment{
		PartitionID: new(catalog.PartitionID), ID: uuid.UUID{f.segments}, Base: base, Next: next, Size: int64(len(records)),
	}.WithEpochs(checkpoint.EpochStart{Start: base})
	s.Partition = int32(f.segments)
	for i, content := range [][]byte{records, nil, nil, producers.EncodeSnapshot(), []byte("0\n1\n0 0\n")} {
		f.w.Bucket().Objects[objects.Local{}.Keys(s)[i]] = content
	}
	return s
}

// consume reads all segments side by side from an offset, and returns the peak size of the cache.
func (f *fixture) consume(from int64, segments ...*catalog.Segment) (peak int64) {
	left := len(segments)
	for _, s := range segments {
		fetch := Fetch{Partition: *s.PartitionID, Spans: catalog.Spans{{Segment: s, To: s.Next}}, Offset: from, UpTo: s.Next, LocalStart: s.Next, MaxBytes: 3000}
		var poll func()
		poll = func() {
			got, err := f.Fetch(fetch, func() {})
			defer got.Release()
			if err == nil && record.Batch(got.Data).BaseOffset() != fetch.Offset || err != nil && !errors.Is(err, ErrPending) {
				f.t.Fatalf("offset %d: %v", fetch.Offset, err)
			}
			if fetch.Offset = max(fetch.Offset, got.Next); fetch.Offset == s.Next {
				left--
				return
			}
			f.node.AfterFunc(5*time.Millisecond, poll)
		}
		f.node.Do("consume", poll)
	}
	if !f.w.RunUntil(time.Minute, func() bool { peak = max(peak, f.chunks.bytes); return left == 0 }) {
		f.t.Fatalf("%d consumers are stuck", left)
	}
	return peak
}

func TestASegmentWithoutAnIndexIsReadOnceInBoundedMemory(t *testing.T) {
	f := newFixture(t)
	s := f.upload(0, 1000)
	if peak, gets := f.consume(900, s), f.w.Counted("object get"); peak > testCache || gets > int(s.Size/testChunk)+2 {
		t.Errorf("%d bytes cached and %d requests for %d bytes", peak, gets, s.Size)
	}
}

func TestManyConsumersDoNotThrashTheCache(t *testing.T) {
	f := newFixture(t)
	var segments []*catalog.Segment
	for range 40 {
		segments = append(segments, f.upload(0, 76)) // ten chunks
	}
	if peak, gets := f.consume(0, segments...), f.w.Counted("object get"); peak > testCache || gets > 400*3/2 {
		t.Errorf("%d bytes cached and %d requests for 400 chunks", peak, gets)
	}
}

// After an unclean election, the leader's local log can start inside a segment whose end and
// snapshot belong to another lineage.
func TestStateIsRebuiltInsideASegment(t *testing.T) {
	f := newFixture(t)
	search := &StateSearch{Segment: f.upload(20, 90), Offset: 60, Earlier: []*catalog.Segment{f.upload(10, 70), f.upload(5, 25)}}
	var err error
	f.node.Do("rebuild", func() { err = f.Rebuild(search, func(result error) { err = result }) })
	if f.w.RunFor(time.Second); err != nil {
		t.Fatal(err)
	}
	if all := search.Producers.All(); len(all) != 60 || all[59].ID != 59 {
		t.Errorf("the producers at offset 60 are %v", all)
	}
}

func TestAWrongOffsetIndexLeadsToAScan(t *testing.T) {
	entry := func(offset, position int64) []byte {
		return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, uint32(offset)), uint32(position))
	}
	for name, indexOf := range map[string]func(batchBytes int64) []byte{
		"inside a batch":   func(n int64) []byte { return entry(40, 40*n+3) },
		"a later batch":    func(n int64) []byte { return entry(40, 70*n) },
		"beyond the end":   func(n int64) []byte { return entry(40, 500*n) },
		"an earlier batch": func(n int64) []byte { return entry(40, 10*n) },
		"missing":          func(int64) []byte { return nil },
	} {
		f := newFixture(t)
		s := f.upload(0, 100)
		store, key := f.w.Bucket().Objects, objects.Local{}.Keys(s)[1]
		if store[key] = indexOf(s.Size / 100); store[key] == nil {
			delete(store, key)
		}
		if got, err := f.fetchOnce(Fetch{Spans: catalog.Spans{{Segment: s, To: s.Next}}, Offset: 50}); err != nil || got.Next != 51 {
			t.Errorf("%s: read up to offset %d: %v", name, got.Next, err)
		}
	}
}

func TestADownloadThatIsDamagedInTransitIsRepeatedUnnoticed(t *testing.T) {
	for _, at := range []int64{7, 500} { // the base offset, which no CRC covers, and a record
		f := newFixture(t)
		s := f.upload(0, 100)
		store, keys, batchBytes := f.w.Bucket().Objects, objects.Local{}.Keys(s), s.Size/100
		store[keys[1]] = binary.BigEndian.AppendUint32([]byte{0, 0, 0, 51}, uint32(51*batchBytes))
		intact, reports := store[keys[0]], 0
		store[keys[0]] = bytes.Clone(intact)
		store[keys[0]][51*batchBytes+at] ^= 1
		f.o.OnDamage = func(error) { store[keys[0]], reports = intact, reports+1 }
		got, err := f.fetchOnce(Fetch{Spans: catalog.Spans{{Segment: s, To: s.Next}}, Offset: 51})
		if err != nil || got.Next != 52 || reports != 1 {
			t.Errorf("byte %d: read up to offset %d after %d reports: %v", at, got.Next, reports, err)
		}
	}
}

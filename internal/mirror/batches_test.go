package mirror

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math"
	"testing"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

// batch makes a batch of offsets 10 to 12 that has the records with the given offsets and value.
func batch(t *testing.T, value string, offsets ...int64) record.Batch {
	b := record.NewBuilder(10, record.Gzip)
	b.SetProducer(7, 1, 0)
	b.SetLastOffset(12)
	for _, offset := range offsets {
		b.AppendAt(offset, 1000, []byte("key"), []byte(value))
	}
	built, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return built
}

func TestCompareLastAllowsOnlyCompaction(t *testing.T) {
	later := batch(t, "a", 10)
	later.SetBaseOffset(13)
	shifted := batch(t, "a", 10, 11, 12)
	shifted.SetBaseOffset(11)
	for name, c := range map[string]struct {
		fetched record.Batch
		want    likeness
	}{
		"equal": {batch(t, "a", 10, 11), same}, "a subset": {batch(t, "a", 11), same}, "a superset": {batch(t, "a", 10, 11, 12), same},
		"disjoint": {batch(t, "a", 12), compactedAway}, "gone": {later, compactedAway},
		"another value": {batch(t, "b", 11), different}, "other bounds": {shifted, different},
	} {
		if got, err := compareLast(batch(t, "a", 10, 11), c.fetched); got != c.want || err != nil {
			t.Errorf("%s: got %d, %v, want %d", name, got, err, c.want)
		}
	}
}

func TestTranslate(t *testing.T) {
	body := binary.BigEndian.AppendUint64([]byte{1, 0}, 500) // magic, attributes and timestamp
	body = append(body, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 1, 'v')
	message := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, 13), uint32(len(body)+4))
	message = append(binary.BigEndian.AppendUint32(message, crc32.ChecksumIEEE(body)), body...)

	whole := batch(t, "a", 10, 11, 12)
	got, err := translate(bytes.Join([][]byte{whole, message, whole[:30]}, nil), localProducerID)
	if err != nil {
		t.Fatal(err)
	}
	first, rest, _ := record.Next(got)
	second, rest, err := record.Next(rest)
	if err != nil || len(rest) > 0 || first.CheckCRC() != nil || first.ProducerID() != replica.FirstMirroredProducerID+7 {
		t.Fatalf("got %v, %v and %d more bytes: %v", first, second, len(rest), err)
	}
	var r record.Record
	if it := second.Iter(nil); !it.Next(&r) || r.Offset != 13 || r.Timestamp != 500 || r.Key != nil || string(r.Value) != "v" {
		t.Errorf("the old message became %+v", r)
	}

	whole[len(whole)-1]++
	if _, err := translate(whole, localProducerID); err == nil {
		t.Error("a damaged batch got a new CRC")
	}
}

func TestTranslateDropsDeleteHorizons(t *testing.T) {
	for name, add := range map[string]func(*record.Builder){
		"tombstone": func(b *record.Builder) {
			b.AppendAt(11, 1000, []byte("key"), nil, record.Header{Key: []byte("h")})
			b.SetLastOffset(12)
		},
		"marker": func(b *record.Builder) { b.AppendEndTxn(1000, 7, 1, record.EndTxn{Commit: true}) },
	} {
		cleaned, plain := record.NewBuilder(10, record.None), record.NewBuilder(10, record.None)
		cleaned.SetDeleteHorizon(5000)
		var translated [2][]byte
		for i, b := range []*record.Builder{cleaned, plain} {
			add(b)
			fetched, err := b.AppendTo(batch(t, "a", 10))
			if err == nil {
				translated[i], err = translate(fetched, localProducerID)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if !bytes.Equal(translated[0], translated[1]) {
			t.Errorf("%s: got %x, want %x", name, translated[0], translated[1])
		}
	}
}

func TestProducerIDsStayApart(t *testing.T) {
	seen := map[int64]bool{}
	for _, id := range []int64{0, 1, localProducerID(0), localProducerID(localProducerID(0)), math.MaxInt64 - 1} {
		local := localProducerID(id)
		if seen[local] || local < replica.FirstMirroredProducerID {
			t.Errorf("%d becomes %d", id, local)
		}
		seen[local] = true
	}
}

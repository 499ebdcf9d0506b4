package record

import (
	"bytes"
	"errors"
	"hash/crc32"
	"runtime"
	"slices"
	"testing"
)

func allocatedBy(fn func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	fn()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func batchOf(t *testing.T, codec Compression, records ...Record) Batch {
	t.Helper()
	b := NewBuilder(0, codec)
	for _, r := range records {
		b.Append(r.Timestamp, r.Key, r.Value, r.Headers...)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

func TestFingerprintsTellRecordsApartInEveryCodec(t *testing.T) {
	a, long := []byte("a"), bytes.Repeat([]byte("long"), streamChunk)
	records := []Record{
		{Timestamp: 5}, {Timestamp: 9, Value: []byte{}}, {Key: a}, {Value: a}, {Key: a, Value: long},
		{Headers: []Header{{Key: a}}}, {Headers: []Header{{Key: a, Value: long}}},
	}
	contents := map[uint64]bool{}
	for _, codec := range []Compression{None, Gzip, Snappy, LZ4, Zstd} {
		it := batchOf(t, codec, records...).Fingerprints(nil)
		var f Fingerprint
		for i, r := range records {
			checksum := crc32.Update(uint32(r.Timestamp), crc32.IEEETable, slices.Concat(r.Key, r.Value))
			if !it.Next(&f) || f.Offset != int64(i) || f.Timestamp != r.Timestamp || f.Checksum != checksum {
				t.Fatalf("%s: record %d has %+v, %v", codec, i, f, it.Err())
			}
			contents[f.content] = true
		}
		if it.Next(&f) || it.Err() != nil || len(contents) != len(records) {
			t.Errorf("%s: %d records have %d hashes, and end with %v", codec, len(records), len(contents), it.Err())
		}
	}
}

func TestNoReaderHoldsAnOversizedRecord(t *testing.T) {
	batch := batchOf(t, Zstd, Record{Value: make([]byte, MaxBuffered+1)})
	for name, isRight := range map[string]func() bool{
		"Iter": func() bool {
			it := batch.Iter(nil)
			return !it.Next(new(Record)) && errors.Is(it.Err(), ErrTooLarge)
		},
		"Decompressed": func() bool {
			_, err := Decompressed(batch.Payload(), Zstd, MaxBuffered)
			return errors.Is(err, ErrTooLarge)
		},
		"Fingerprints": func() bool { return batch.Fingerprints(nil).Next(new(Fingerprint)) },
	} {
		ok := false
		if n := allocatedBy(func() { ok = isRight() }); !ok || n > MaxBuffered*3/4 {
			t.Errorf("%s: right result: %t, after allocating %d bytes", name, ok, n)
		}
	}
}

func TestTooManyHeadersAreRefused(t *testing.T) {
	it := batchOf(t, None, Record{Headers: make([]Header, maxHeaders+1)}).Iter(nil)
	if it.Next(new(Record)) || !errors.Is(it.Err(), ErrTooLarge) {
		t.Errorf("the record ends with %v", it.Err())
	}
}

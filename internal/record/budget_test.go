package record

import (
	"encoding/binary"
	"strings"
	"testing"
)

// A large record occupies the one large slot while it is in memory, whatever the codec. A timestamp
// lookup needs no such slot.
func TestLargeRecordsTakeTheLargeSlot(t *testing.T) {
	for _, codec := range []Compression{Gzip, Snappy, LZ4, Zstd} {
		b := NewBuilder(0, codec)
		b.Append(7, nil, make([]byte, 2*smallBuffer))
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		dec, free := GetDecompressor(), batchSlots.free.Load()
		if _, ms, _, err := batch.Find(dec, func(_, _ int64) bool { return largeSlot.free.Load() == 1 }); ms != 7 {
			t.Errorf("%s: Find took the large slot, or failed: %v", codec, err)
		}
		if it := batch.Iter(dec); !it.Next(new(Record)) || largeSlot.free.Load() != 0 || batchSlots.free.Load() != free-1 {
			t.Errorf("%s: the record was read without both slots: %v", codec, it.Err())
		}
		if dec.Release(); largeSlot.free.Load() != 1 || batchSlots.free.Load() != free {
			t.Fatalf("%s: Release kept a slot", codec)
		}
	}
}

func TestAnOversizedSnappyBlockIsRefusedBeforeItIsAllocated(t *testing.T) {
	dec := GetDecompressor()
	defer dec.Release()
	block := append(binary.AppendUvarint(nil, MaxBuffered+1), make([]byte, MaxBuffered/20)...)
	out, err := dec.Decompress(nil, block, Snappy)
	if err == nil || !strings.Contains(err.Error(), ErrTooLarge.Error()) || cap(out) > 0 {
		t.Errorf("allocated %d bytes: %v", cap(out), err)
	}
}

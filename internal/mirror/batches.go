package mirror

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"sync"

	"github.com/ottla-io/ottla/internal/mirror/deletions"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

// producerIDPosition is where a batch of format 2 has its producer id.
const producerIDPosition = 43

// localProducerID maps a source's producer id to one that no controller hands out. Each mirror of a
// chain adds the same step, so the ids of different clusters stay apart. Ids at the very top wrap around.
func localProducerID(id int64) int64 {
	const step = replica.FirstMirroredProducerID
	return step + id%(math.MaxInt64-step)
}

// returningProducerIDs returns localProducerID for a log that has failed back. A producer whose transaction is open
// there keeps its id, as in the marker with which a failover has aborted a transaction that began here.
func returningProducerIDs(log replica.Log) func(int64) int64 {
	open := sync.OnceValue(func() map[int64]bool {
		ids := map[int64]bool{}
		for _, producer := range log.OpenTransactions() {
			ids[producer.ID] = true
		}
		return ids
	})
	return func(id int64) int64 {
		if id >= replica.FirstMirroredProducerID && open()[sourceProducerID(id)] {
			return sourceProducerID(id)
		}
		return localProducerID(id)
	}
}

// sourceProducerID undoes localProducerID. It keeps an id that is not mapped.
func sourceProducerID(id int64) int64 {
	if id < replica.FirstMirroredProducerID {
		return id
	}
	return id - replica.FirstMirroredProducerID
}

// translate turns the records of a Fetch response into batches for the local log, in place if it can.
// It drops a partial batch at the end, checks each CRC, and maps the producer ids. Messages of format 0
// and 1 become batches of format 2, because followers learn leader epochs only from those. A batch loses its
// delete horizon, or the cleaner here could remove a tombstone before a consumer has had the time to read it.
func translate(fetched []byte, mapID func(int64) int64) ([]byte, error) {
	var converted []byte // nil until a batch needs rebuilding
	size := 0
	for rest := fetched; len(rest) > 0; {
		batch, next, err := record.NextStored(rest)
		if errors.Is(err, record.ErrShort) {
			break
		}
		if err == nil {
			err = batch.CheckCRC()
		}
		if err != nil {
			return nil, err
		}
		if batch.HasProducerID() {
			binary.BigEndian.PutUint64(batch[producerIDPosition:], uint64(mapID(batch.ProducerID())))
			batch.UpdateCRC()
		}
		hasHorizon := !batch.IsLegacy() && batch.HasDeleteHorizon() && batch.Count() > 0
		if converted == nil && (batch.IsLegacy() || hasHorizon) {
			converted = append([]byte{}, fetched[:size]...)
		}
		switch {
		case batch.IsLegacy():
			converted, err = appendConverted(converted, batch)
		case hasHorizon:
			converted, err = deletions.AppendWithoutHorizon(converted, batch)
		case converted != nil:
			converted = append(converted, batch...)
		}
		if err != nil {
			return nil, err
		}
		size, rest = size+len(batch), next
	}
	if converted != nil {
		return converted, nil
	}
	return fetched[:size], nil
}

func appendConverted(dst []byte, message record.Batch) ([]byte, error) {
	b := record.NewBuilder(message.BaseOffset(), message.Compression())
	if message.TimestampType() == record.LogAppendTime {
		b.SetLogAppendTime(message.MaxTimestamp())
	}
	var r record.Record
	it := message.IterToKeep()
	for it.Next(&r) {
		b.AppendAt(r.Offset, r.Timestamp, r.Key, r.Value)
	}
	if it.Err() != nil {
		return nil, it.Err()
	}
	return b.AppendTo(dst)
}

// summary describes translated batches that are to follow an offset.
type summary struct {
	end          int64
	hasGap       bool // offsets without records
	maxTimestamp int64
	producerID   int64 // of the last batch with records; negative if it has none
}

func summarize(batches []byte, from int64) summary {
	s := summary{end: from, maxTimestamp: record.NoTimestamp, producerID: record.NoProducerID}
	for len(batches) > 0 {
		b := record.Batch(batches)
		s.hasGap = s.hasGap || b.BaseOffset() > s.end || b.Count() <= b.LastOffsetDelta()
		s.end, s.maxTimestamp = b.NextOffset(), b.MaxTimestamp()
		if b.HasProducerID() {
			s.producerID = sourceProducerID(b.ProducerID())
		}
		batches = batches[b.Length():]
	}
	return s
}

// likeness is the result of comparing the last local batch with the source's.
type likeness int8

const (
	different likeness = iota
	same
	// compactedAway means that nothing differs, but compaction may have removed the evidence.
	compactedAway
)

// compareLast compares the last local batch with the first that the source has at or after its last offset.
func compareLast(local, fetched record.Batch) (likeness, error) {
	const crcPosition = 17 // the CRC and all that it covers follow the leader epoch and the magic
	if local.IsLegacy() {  // only in a topic that has failed back
		converted, err := appendConverted(nil, local)
		if err != nil {
			return different, err
		}
		local = converted
	}
	last := local.LastOffset()
	switch {
	case source.IsFiller(local):
		return compareFiller(local, fetched)
	case fetched.BaseOffset() > last, source.IsFiller(fetched):
		return compactedAway, nil
	case fetched.LastOffset() < last, fetched.IsControl() != local.IsControl(),
		(fetched.ProducerID()-local.ProducerID())%replica.FirstMirroredProducerID != 0, // after failbacks, an id can be mapped more or less often
		fetched.ProducerEpoch() != local.ProducerEpoch(),
		local.HasProducerID() && source.SequenceAt(fetched, last) != source.SequenceAt(local, last):
		return different, nil
	case fetched.LastOffset() == last && bytes.Equal(local[crcPosition:], fetched[crcPosition:]):
		return same, nil
	}
	return compareRecords(local, fetched)
}

// compareRecords compares the records at the offsets that both batches have. The two clusters compact
// at different times, so the batches may hold different subsets.
func compareRecords(local, fetched record.Batch) (likeness, error) {
	result := compactedAway
	if fetched.LastOffset() != local.LastOffset() { // compaction keeps boundaries, so only a record in common explains this
		result = different
	}
	ours, theirs := local.Fingerprints(nil), fetched.Fingerprints(nil)
	var our, their record.Fingerprint
	hasOurs := ours.Next(&our)
	for theirs.Next(&their) {
		for hasOurs && our.Offset < their.Offset {
			hasOurs = ours.Next(&our)
		}
		if !hasOurs || our.Offset != their.Offset {
			continue
		}
		if our != their {
			return different, nil
		}
		result = same
	}
	return result, cmp.Or(ours.Err(), theirs.Err())
}

// compareFiller checks that the source still has no record at the offsets of a filler.
func compareFiller(filler, fetched record.Batch) (likeness, error) {
	var r record.Fingerprint
	it := fetched.Fingerprints(nil)
	for it.Next(&r) {
		if filler.BaseOffset() <= r.Offset && r.Offset <= filler.LastOffset() {
			return different, nil
		}
	}
	return same, it.Err()
}

// withoutOverlap cuts the records below end off a first batch that reaches across end, if they are
// those of the last local batch. Otherwise it returns the batches as they are.
func withoutOverlap(batches []byte, end int64, lastBatch func() (record.Batch, error)) ([]byte, error) {
	if len(batches) == 0 {
		return batches, nil
	}
	first := record.Batch(batches[:record.Batch(batches).Length()])
	if first.BaseOffset() >= end || first.LastOffset() < end {
		return batches, nil
	}
	local, err := lastBatch()
	if err != nil || local == nil {
		return batches, err
	}
	if result, err := compareLast(local, first); err != nil || result == different {
		return batches, err
	}
	rest, err := source.BatchFrom(first, end)
	return append(rest, batches[len(first):]...), err
}

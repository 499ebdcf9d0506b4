package producer

import (
	"encoding/binary"
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

// leader plays a partition's leader for the transactions of producer 9.
type leader struct {
	*State
	t          *testing.T
	bumpsEpoch bool
	end        int64
}

func (l *leader) start(epoch int16, sequence int32) *Verification {
	l.t.Helper()
	v, err := l.StartVerification(9, epoch, sequence, l.bumpsEpoch, 0)
	if err != nil {
		l.t.Fatal(err)
	}
	return v
}

func (l *leader) append(p produced, o AppendOptions, want error) {
	l.t.Helper()
	p.id, p.offset = 9, l.end
	b := p.batch(l.t)
	_, isDuplicate, err := l.Check(b, o, p.marker)
	if !errors.Is(err, want) || isDuplicate {
		l.t.Fatalf("epoch %d, sequence %d: got %v, want %v; a duplicate: %t", p.epoch, p.sequence, err, want, isDuplicate)
	}
	if err == nil {
		l.Update(b, p.marker)
		l.end++
	}
}

func (l *leader) write(epoch int16, sequence int32, v *Verification, want error) {
	l.t.Helper()
	l.append(produced{epoch: epoch, sequence: sequence, txn: true}, AppendOptions{Verification: v}, want)
}

func (l *leader) mark(epoch int16) {
	l.t.Helper()
	l.append(produced{epoch: epoch, marker: commit0}, AppendOptions{Origin: FromCoordinator}, nil)
}

func (l *leader) expectNeeded(v *Verification, want bool) {
	l.t.Helper()
	if v.Needed() != want {
		l.t.Errorf("the coordinator is asked: %t, want %t", v.Needed(), want)
	}
}

func TestVerification(t *testing.T) {
	for _, c := range []struct {
		name       string
		bumpsEpoch bool
		story      func(l *leader)
	}{
		{"only a transaction's first batch asks the coordinator", false, func(l *leader) {
			first := l.start(0, 0)
			l.expectNeeded(first, true)
			l.write(0, 0, first, nil)
			second := l.start(0, 1)
			l.expectNeeded(second, false)
			l.write(0, 1, second, nil)
			l.expectNeeded(l.start(1, 0), true)
			l.mark(0)
			l.expectNeeded(l.start(0, 2), true)
		}},
		{"a marker overtakes the first batch", false, func(l *leader) {
			v := l.start(0, 0)
			l.mark(0)
			l.write(0, 0, v, kerr.InvalidTxnState)
			next := l.start(0, 0)
			l.write(0, 0, v, kerr.InvalidTxnState)
			l.write(0, 0, next, nil)
		}},
		{"a marker overtakes a later batch", false, func(l *leader) {
			l.write(0, 0, l.start(0, 0), nil)
			v := l.start(0, 1)
			l.mark(0)
			l.write(0, 1, v, kerr.InvalidTxnState)
		}},
		{"a batch outside the transaction changes nothing", false, func(l *leader) {
			v := l.start(0, 1)
			l.append(produced{}, AppendOptions{}, nil)
			l.write(0, 1, v, nil)
		}},
		{"a fenced producer", true, func(l *leader) {
			v := l.start(0, 0)
			l.mark(1)
			l.write(0, 0, v, kerr.InvalidProducerEpoch)
			if _, err := l.StartVerification(9, 0, 0, true, 0); !errors.Is(err, kerr.InvalidProducerEpoch) {
				l.t.Errorf("its next verification: %v", err)
			}
			l.write(1, 0, v, kerr.InvalidTxnState)
		}},
		{"the previous transaction's marker has the epoch of the next", true, func(l *leader) {
			l.write(0, 0, l.start(0, 0), nil)
			v := l.start(1, 0)
			l.mark(1)
			l.write(1, 0, v, nil)
			l.mark(1)
			l.write(1, 1, v, kerr.InvalidTxnState)
		}},
		{"a batch does not overtake an earlier one that waits", false, func(l *leader) {
			v := l.start(0, 6)
			l.start(0, 5)
			l.start(0, 7)
			l.write(0, 6, v, kerr.OutOfOrderSequenceNumber)
			l.write(0, 5, v, nil)
			l.write(0, 6, v, nil)
		}},
		{"only the newest epoch's sequences count", false, func(l *leader) {
			v := l.start(0, 2)
			l.start(1, 5)
			l.start(0, 1)
			l.write(1, 5, v, nil)
		}},
		{"a producer changes to version 2", false, func(l *leader) {
			v := l.start(0, 0)
			l.bumpsEpoch = true
			l.start(1, 5)
			l.write(1, 5, v, kerr.OutOfOrderSequenceNumber)
		}},
		{"version 2 starts at sequence 0", true, func(l *leader) {
			l.write(0, 3, l.start(0, 3), kerr.OutOfOrderSequenceNumber)
			l.write(0, 0, l.start(0, 0), nil)
		}},
		{"version 2 continues the sequence of its epoch", true, func(l *leader) {
			l.write(0, 0, l.start(0, 0), nil)
			l.mark(0)
			l.write(0, 1, l.start(0, 1), nil)
		}},
		{"a coordinator's batch has no sequence", true, func(l *leader) {
			l.append(produced{sequence: 3, txn: true}, AppendOptions{Origin: FromCoordinator, Verification: l.start(0, 0)}, nil)
		}},
		{"other producers have their own", false, func(l *leader) {
			v := l.start(0, 0)
			if other, err := l.StartVerification(10, 0, 0, false, 0); other == v || err != nil {
				l.t.Errorf("the same verification, or %v", err)
			}
			l.write(0, 0, v, nil)
		}},
		{"expiry", false, func(l *leader) {
			v := l.start(0, 0)
			l.Expire(time.Hour.Milliseconds())
			l.write(0, 0, v, kerr.InvalidTxnState)
			v = l.start(0, 0)
			l.Expire(time.Hour.Milliseconds() - 1)
			l.write(0, 0, v, nil)
		}},
		{"a truncation forgets everything", false, func(l *leader) {
			l.write(5, 0, nil, nil)
			l.mark(5)
			l.write(5, 1, nil, nil)
			v := l.start(6, 0)
			l.Reset()
			if offset, ok := l.FirstUndecided(); ok {
				l.t.Errorf("offset %d is undecided", offset)
			}
			l.write(6, 0, v, kerr.InvalidTxnState)
			l.write(0, 0, nil, nil)
		}},
	} {
		t.Run(c.name, func(t *testing.T) { c.story(&leader{State: NewState(time.Hour), t: t, bumpsEpoch: c.bumpsEpoch}) })
	}
}

// The index of aborted transactions stores this offset, and readers stop their search at it.
func TestStableOffsetAfterAMarker(t *testing.T) {
	s := NewState(time.Hour)
	for id := range int64(2) {
		s.Update(produced{id: id, txn: true, offset: 10 + id}.batch(t), nil)
	}
	for id, want := range []int64{11, 22} {
		marker := produced{id: int64(id), marker: &record.EndTxn{}, offset: int64(20 + id)}
		s.Update(marker.batch(t), marker.marker)
		if got := s.StableAfter(s.Ended[id]); got != want {
			t.Errorf("after the marker of producer %d: offset %d, want %d", id, got, want)
		}
	}
}

func TestLastOffsetBelongsToTheEpoch(t *testing.T) {
	l := &leader{State: NewState(time.Hour), t: t, end: 40}
	l.write(0, 0, nil, nil)
	before := l.Entries[9].LastOffset()
	l.mark(1)
	if after := l.Entries[9].LastOffset(); before != 40 || after != -1 {
		t.Errorf("offset %d before the new epoch and %d in it, want 40 and -1", before, after)
	}
}

func TestOnlyMarkersEndTransactions(t *testing.T) {
	const controlFlag = 0x20
	const lengthAt, attributesAt = 8, 22
	control := func(id int64, key ...byte) record.Batch {
		b := record.NewBuilder(0, record.None)
		b.SetProducer(id, 0, 0)
		b.Append(0, key, make([]byte, 6))
		batch, _ := b.Build()
		batch[attributesAt] |= controlFlag
		return batch
	}
	data := control(9, 0, 0, 0, 1)
	data[attributesAt] &^= controlFlag
	emptied := control(9)[:record.BatchHeaderSize]
	binary.BigEndian.PutUint32(emptied[lengthAt:], record.BatchHeaderSize-lengthAt-4)
	clear(emptied[record.BatchHeaderSize-4:]) // the number of records
	for name, c := range map[string]struct {
		batch           record.Batch
		isMarker, fails bool
	}{
		"a commit":                 {batch: control(9, 0, 0, 0, 1), isMarker: true},
		"data with a commit's key": {batch: data},
		"no producer":              {batch: control(-1, 0, 0, 0, 1)},
		"another control type":     {batch: control(9, 0, 0, 0, 2)},
		"emptied by compaction":    {batch: emptied},
		"a short key":              {batch: control(9, 0), fails: true},
	} {
		if m, err := MarkerOf(c.batch); (m != nil) != c.isMarker || (err != nil) != c.fails {
			t.Errorf("%s: %v, %v", name, m, err)
		}
	}

	l := &leader{State: NewState(time.Hour), t: t}
	l.write(3, 0, nil, nil)
	if _, _, err := l.Check(control(9, 0, 0, 0, 2), AppendOptions{}, nil); err != nil {
		t.Errorf("another control type is checked like data: %v", err)
	}
	l.Update(produced{id: -1}.batch(t), nil)
	if len(l.Entries) != 1 {
		t.Error("a batch without a producer has got an entry")
	}
}

func TestKnownProducerIsVerifiedAtTheMemoryLimit(t *testing.T) {
	s, _ := twoLogs()
	for id := range int64(20) {
		s.Update(produced{id: id}.batch(t), nil)
	}
	for id := range int64(20) {
		if _, err := s.StartVerification(id, 0, 1, false, 0); err != nil {
			t.Error(err)
		}
	}
	if _, err := s.StartVerification(99, 0, 0, false, 0); !errors.Is(err, ErrMemoryLimit) {
		t.Errorf("a new producer: %v", err)
	}
}

package storage

import (
	"math/rand/v2"
	"testing"
	"time"
)

// arrivalLog appends one record at a time to an arrivalState, and knows when each has really arrived.
type arrivalLog struct {
	arrivalState
	nowMs     int64
	arrivedMs []int64 // by offset
	openFrom  int64   // the start of an open transaction, or -1
}

func (l *arrivalLog) current() arrivalMark {
	m := arrivalMark{l.lastMs, int64(len(l.arrivedMs)), int64(len(l.arrivedMs))}
	if l.openFrom >= 0 {
		m.stable = l.openFrom
	}
	return m
}

func (l *arrivalLog) appendAfter(d time.Duration) {
	l.nowMs += d.Milliseconds()
	l.noteAppend(l.current(), l.nowMs)
	l.arrivedMs = append(l.arrivedMs, l.nowMs)
}

func (l *arrivalLog) ages(offset int) RecordAges {
	return l.agesAt(int64(offset), l.current(), l.nowMs)
}

func TestAnAgeIsNeverTooHigh(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		l := &arrivalLog{openFrom: -1}
		for range 500 {
			l.appendAfter(time.Duration(random.Int64N(1 << random.IntN(42))))
			if random.IntN(50) == 0 { // a truncation
				l.arrivedMs = l.arrivedMs[:random.IntN(len(l.arrivedMs))]
			}
			for offset, atMs := range l.arrivedMs {
				if got := l.ages(offset).Stored.Milliseconds(); got > l.nowMs-atMs || len(l.marks) > maxMarks {
					t.Fatalf("seed %d: offset %d is %d ms old, not %d; marks: %v", seed, offset, l.nowMs-atMs, got, l.marks)
				}
			}
		}
	}
}

// A consumer that falls ever further behind must never seem to be less than a minute behind.
func TestAgesOfALogThatIsWrittenForDays(t *testing.T) {
	const pause = 5 * time.Second
	l := &arrivalLog{openFrom: -1}
	for i := range int(72 * time.Hour / pause) {
		l.appendAfter(pause)
		for _, age := range []time.Duration{80 * time.Second, 3 * time.Minute, 20 * time.Minute, 3 * time.Hour, 20 * time.Hour} {
			if offset := i - int(age/pause); offset >= 0 && l.ages(offset).Stored < max(age/4, time.Minute) {
				t.Fatalf("after %d appends, a record of %v ago has the age %v", i, age, l.ages(offset).Stored)
			}
		}
	}
}

func TestAgesOfAQuietLog(t *testing.T) {
	l := &arrivalLog{openFrom: -1, arrivedMs: make([]int64, 3)} // it has records when it opens
	l.nowMs = time.Hour.Milliseconds()
	if got := l.ages(0).Stored; got != time.Hour || l.marks != nil {
		t.Errorf("an idle log has the age %v and the marks %v", got, l.marks)
	}
	l.appendAfter(0)
	l.appendAfter(10 * time.Minute)
	for offset, want := range []time.Duration{70 * time.Minute, 70 * time.Minute, 70 * time.Minute, 10 * time.Minute, 0, 0} {
		if got := l.ages(offset).Stored; got != want {
			t.Errorf("offset %d has the age %v, want %v", offset, got, want)
		}
	}
}

func TestARecordIsStableFromItsTransactionsEnd(t *testing.T) {
	l := &arrivalLog{openFrom: -1}
	l.appendAfter(0)
	l.openFrom = 0
	l.appendAfter(2 * time.Minute) // the marker
	l.openFrom = -1
	l.nowMs += 5000
	if got, want := l.ages(0), (RecordAges{125 * time.Second, 5 * time.Second}); got != want {
		t.Errorf("the ages are %v, want %v", got, want)
	}
}

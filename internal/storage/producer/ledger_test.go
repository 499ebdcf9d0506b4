package producer

import (
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/record"
)

func budgetOf(entries int64) *budget.Budget {
	b := new(budget.Budget)
	b.SetLimit(entries * entryBytes)
	return b
}

func TestEarlierBatchesAreChargedFromTheSecondOn(t *testing.T) {
	p, _ := twoLogs()
	for sequence := range int32(2 * batchesKept) {
		err := admitAndWrite(p, 1, sequence, AppendOptions{}, 1)
		if used := p.Ledger.budget.Used(); err != nil || used != entryBytes+min(int64(sequence), 1)*earlierBatchesBytes {
			t.Errorf("after batch %d, %d bytes are charged: %v", sequence, used, err)
		}
	}
	p.Expire(2 * time.Hour.Milliseconds())
	if used := p.Ledger.budget.Used(); used != 0 {
		t.Errorf("%d bytes are charged after the producer has expired", used)
	}
}

func TestLedger(t *testing.T) {
	b := budgetOf(2)
	p := NewState(time.Second)
	p.Ledger = NewLedger(b)
	write := func(id int64, sequence int32, nowMs int64) error {
		builder := record.NewBuilder(0, record.None)
		builder.SetProducer(id, 0, sequence)
		builder.Append(nowMs, nil, nil)
		batch, _ := builder.Build()
		err := p.Admit(id, sequence, AppendOptions{}, nowMs)
		if err == nil {
			p.Update(batch, nil)
		}
		return err
	}
	expect := func(what string, got, want error, entries int64) {
		t.Helper()
		if !errors.Is(got, want) || b.Used() != entries*entryBytes {
			t.Errorf("%s: %v with %d bytes, want %v with %d entries", what, got, b.Used(), want, entries)
		}
	}
	expect("a producer", write(1, 0, 1), nil, 1)
	_, err := p.StartVerification(2, 0, 0, true, 1)
	expect("a verification", err, nil, 2)
	_, err = p.StartVerification(3, 0, 0, true, 1)
	expect("another verification", err, ErrMemoryLimit, 2)
	expect("another producer", write(3, 0, 2000), ErrMemoryLimit, 2)
	p.Expire(2000)
	expect("its second batch, which must not overtake the first", write(3, 1, 2001), ErrMemoryLimit, 0)
	expect("its first batch", write(3, 0, 2002), nil, 1)
	expect("an expired producer, later", write(1, 1, 2000+orderWindowMs), nil, 2)
	expect("a reload", p.LoadSnapshot(p.EncodeSnapshot(), 2002), nil, 2)
	p.Release()
	expect("a closed log", nil, nil, 0)
}

// twoLogs returns the producer states of two logs of one broker, with space for eight new entries.
func twoLogs() (a, b *State) {
	a, b = NewState(time.Hour), NewState(time.Hour)
	a.Ledger = NewLedger(budgetOf(8))
	b.Ledger = a.Ledger
	return a, b
}

func admitAndWrite(p *State, id int64, sequence int32, o AppendOptions, nowMs int64) error {
	builder := record.NewBuilder(0, record.None)
	builder.SetProducer(id, 0, sequence)
	builder.Append(nowMs, nil, nil)
	batch, _ := builder.Build()
	err := p.Admit(id, sequence, o, nowMs)
	if err == nil {
		p.Update(batch, nil)
	}
	return err
}

func TestRefusalsHoldBackOnlyProducersThatMayHaveBeenRefused(t *testing.T) {
	a, b := twoLogs()
	expect := func(what string, p *State, id int64, sequence int32, want error) {
		t.Helper()
		if got := admitAndWrite(p, id, sequence, AppendOptions{}, 10_000); !errors.Is(got, want) {
			t.Errorf("%s: %v, want %v", what, got, want)
		}
	}
	for id := range int64(8) {
		expect("a producer below the limit", a, id, 0, nil)
	}
	expect("a new producer", b, 100, 0, ErrMemoryLimit)
	expect("a known producer whose entry here has expired", b, 0, 7, nil)
	if err := admitAndWrite(a, 100, 0, AppendOptions{Origin: FromCoordinator}, 10_000); err != nil {
		t.Fatal(err)
	}
	expect("the second batch of the refused producer, which is known by now", b, 100, 1, ErrMemoryLimit)
	expect("its first batch", b, 100, 0, nil)
	expect("a known producer above its share", b, 1, 0, ErrMemoryLimit)
	a.Ledger.budget.SetLimit(16 * entryBytes)
	expect("its second batch", b, 1, 1, ErrMemoryLimit)
}

func TestCoordinatorWritesLeaveKnownProducersTheirShare(t *testing.T) {
	a, b := twoLogs()
	for id := range int64(100) {
		if err := admitAndWrite(a, id, 0, AppendOptions{Origin: FromCoordinator}, 1); err != nil {
			t.Fatal(err)
		}
	}
	if err := admitAndWrite(b, 0, 0, AppendOptions{}, 1); err != nil {
		t.Errorf("a known producer on a new partition: %v", err)
	}
}

package producer

import (
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/record"
)

func TestLedger(t *testing.T) {
	b := &budget.Budget{Limit: 2 * entryBytes}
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
	expect("another verification", err, ErrNoRoom, 2)
	expect("another producer", write(3, 0, 2000), ErrNoRoom, 2)
	p.Expire(2000)
	expect("its second batch, which must not overtake the first", write(3, 1, 2001), ErrNoRoom, 0)
	expect("its first batch", write(3, 0, 2002), nil, 1)
	expect("an expired producer, later", write(1, 1, 2000+orderWindowMs), nil, 2)
	expect("a reload", p.LoadSnapshot(p.EncodeSnapshot(), 2002), nil, 2)
	p.Release()
	expect("a closed log", nil, nil, 0)
}

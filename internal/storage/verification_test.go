package storage_test

import (
	"errors"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A marker that overtakes a verified batch must keep it out: nobody would end its transaction.
func TestMarkerInvalidatesVerification(t *testing.T) {
	m := openManager(t, t.TempDir())
	expect := func(got, want error) {
		t.Helper()
		if !errors.Is(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
	defer func() { expect(m.Shutdown(1), nil) }()
	l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: 0}, uuid.UUID{1}, uuid.Zero, indexedSettings(t))
	expect(err, nil)
	write := func(o storage.AppendOptions, fill func(*record.Builder)) error {
		b := record.NewBuilder(0, record.None)
		fill(b)
		batch, err := b.Build()
		expect(err, nil)
		_, err = l.AppendAsLeader(batch, 0, o)
		return err
	}
	abort := func() error {
		return write(storage.AppendOptions{Origin: storage.FromCoordinator},
			func(b *record.Builder) { b.AppendEndTxn(1, 7, 0, record.EndTxn{}) })
	}
	verify := func(sequence int32) (produce func() error) {
		v, err := l.StartVerification(7, 0, sequence, false)
		expect(err, nil)
		return func() error {
			return write(storage.AppendOptions{ProduceVersion: 9, Verification: v}, func(b *record.Builder) {
				b.SetProducer(7, 0, sequence)
				b.SetTransactional()
				b.Append(1, nil, nil)
			})
		}
	}
	late := verify(0)
	expect(abort(), nil)
	first, second := verify(0), verify(1)
	expect(late(), kerr.InvalidTxnState)
	expect(second(), kerr.OutOfOrderSequenceNumber)
	expect(first(), nil)
	expect(second(), nil)
	whileOpen := verify(2)
	expect(abort(), nil)
	expect(whileOpen(), kerr.InvalidTxnState)
}

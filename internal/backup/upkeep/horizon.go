package upkeep

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/backup/archive"
)

// This file chooses the checkpoints that stay restorable, and records that choice in the store.

// findHorizon chooses the first checkpoint that stays.
func (e *expiry) findHorizon(numbers archive.Range, cutoffMs int64) error {
	newest, _, err := e.archive.Newest(numbers)
	if err != nil || newest == nil { // a later release may need what this one takes for garbage
		return err
	}
	if _, err := e.loadKept(numbers.Kept); err != nil { // a damaged one must not pass for expired
		return err
	}
	times, err := e.archive.Times(numbers)
	if err != nil {
		return err
	}
	e.Oldest, err = e.archive.At(archive.Range{First: numbers.First, Last: numbers.Last}, cutoffMs)
	if err == nil && e.Oldest == nil && numbers.First > 1 {
		e.Oldest, err = e.archive.Load(numbers.First) // an earlier run may have left work
	}
	if err != nil || e.Oldest == nil {
		return err
	}
	if err := e.findKept(numbers, spared(times, e.Oldest, newest)); err != nil {
		return err
	}
	e.Ended = ended(times, e.Oldest.TimeMs, e.Spared, newest)
	e.Expired = e.Oldest.Number - numbers.First
	e.Total = numbers.Last - numbers.First + 1
	return nil
}

// findKept finds the checkpoints of states that are sorted by time.
func (e *expiry) findKept(numbers archive.Range, states []LastState) error {
	e.Spared = states
	e.kept = nil
	for _, last := range slices.CompactFunc(slices.Clone(states), func(a, b LastState) bool { return a.TimeMs == b.TimeMs }) {
		c, err := e.archive.At(numbers, last.TimeMs)
		if err != nil {
			return err
		}
		if c == nil || c.TimeMs != last.TimeMs {
			return fmt.Errorf("the last complete checkpoint of topic %s cannot be read, so nothing expires until a backup completes the topic; "+
				"ottla backup verify names the damage", last.Topic)
		}
		e.kept = append(e.kept, c.Number)
	}
	return nil
}

func (e *expiry) loadKept(numbers []int64) (all []*archive.Checkpoint, _ error) {
	for _, number := range numbers {
		c, err := e.archive.Load(number)
		if archive.IsDamage(err) {
			err = fmt.Errorf("checkpoint %d was kept as a topic's last complete state: %w; bring that object back, or give the checkpoint up by deleting %s",
				number, err, archive.NumberedKey(archive.KeptPrefix, number))
		}
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// storeHorizon makes the expiry visible, given the checkpoints that it has found. A kept checkpoint gets
// its marker before the horizon passes it, and loses it before any of its objects.
func (e *expiry) storeHorizon(found archive.Range) error {
	var added []string
	for _, number := range e.kept {
		if number >= found.First {
			added = append(added, archive.NumberedKey(archive.KeptPrefix, number))
		}
	}
	if e.Expired > 0 {
		added = append(added, archive.NumberedKey(archive.HorizonPrefix, e.Oldest.Number))
	}
	for _, key := range added {
		if err := e.archive.Mark(key); err != nil {
			return fmt.Errorf("cannot store the new horizon, so nothing has expired; if the store is full, make room for that small object: %w", err)
		}
	}
	return e.releaseKept()
}

// releaseKept removes the markers that no topic needs. It reads the store again, because another expiry
// may have added one, or may have found a topic complete again and deleted its old state.
func (e *expiry) releaseKept() error {
	numbers, err := e.archive.Range()
	if err != nil || len(numbers.Kept) == 0 {
		e.kept = nil
		return err
	}
	oldest, oldestErr := e.archive.Oldest(numbers)
	newest, _, err := e.archive.Newest(numbers)
	if oldest == nil || newest == nil {
		return cmp.Or(oldestErr, err, errors.New("no checkpoint can be read; run ottla backup verify"))
	}
	times, err := e.archive.Times(numbers)
	if err != nil {
		return err
	}
	if err := e.findKept(numbers, spared(times, oldest, newest)); err != nil {
		return err
	}
	var released []string
	for _, number := range numbers.Kept {
		if !slices.Contains(e.kept, number) {
			released = append(released, archive.NumberedKey(archive.KeptPrefix, number))
		}
	}
	return e.delete(released)
}

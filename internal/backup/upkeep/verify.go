package upkeep

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/task"
)

// objectsAtOnce bounds the data objects that are in memory.
const objectsAtOnce = 6

// Report is the result of a verification.
type Report struct {
	Checkpoints, DataObjects int
	Bytes                    int64
	// Problems name each object that is missing or damaged, and the offsets that are lost with it.
	Problems []string
}

type verification struct {
	Report
	*archive.Archive
	numbers    archive.Range
	onProgress func(done, total int64)
	spans      map[uint64]*archive.Span // all that some checkpoint restores, by copy
	objects    [][]archive.Piece        // the needed pieces of the objects to be checked
}

// Verify checks that every checkpoint which has not expired can be read, that the extents cover its offsets
// without a gap, and that their bytes match their checksums. It reads the whole backup.
func Verify(a *archive.Archive, onProgress func(done, total int64)) (Report, error) {
	for {
		numbers, err := a.Range()
		if err != nil {
			return Report{}, err
		}
		v := &verification{Archive: a, onProgress: onProgress}
		ranges := []archive.Range{numbers}
		for _, kept := range numbers.Kept {
			ranges = append(ranges, archive.Range{First: kept, Last: kept})
		}
		for _, r := range ranges {
			if err := v.check(r); err != nil {
				return v.Report, err
			}
		}
		if len(v.Problems) == 0 {
			return v.Report, nil
		}
		if now, err := a.Range(); err != nil || now.First == numbers.First && slices.Equal(now.Kept, numbers.Kept) {
			return v.Report, err
		} // an expiry has deleted objects meanwhile
	}
}

// check verifies consecutive checkpoints.
func (v *verification) check(numbers archive.Range) error {
	v.numbers = numbers
	v.spans = map[uint64]*archive.Span{}
	if err := v.readStates(); err != nil {
		return err
	}
	return v.readExtents()
}

func (v *verification) problem(format string, args ...any) {
	v.Problems = append(v.Problems, fmt.Sprintf(format, args...))
}

// readStates finds the offsets that the checkpoints restore. The stored differences have every entry that
// any of them has, apart from those of the first one's base.
func (v *verification) readStates() error {
	names, bases := map[string]string{}, map[int64]bool{}
	note := func(s archive.State) {
		for name, t := range s.Topics {
			for i := int32(0); t != nil && i < t.Partitions; i++ {
				names[archive.PartitionKey(t.ID, i)] = fmt.Sprintf("%s-%d", name, i)
			}
		}
		for key, p := range s.Partitions {
			if p != nil {
				v.cover(key, p.Current, p.Start)
			}
			if p != nil && p.Next != nil {
				v.cover(key, *p.Next, p.Start)
			}
		}
	}
	next := v.numbers.Last
	err := v.Back(next, archive.Width, func(number int64, c *archive.Checkpoint, damage error) bool {
		if v.noteAbsent(number, next); number < v.numbers.First {
			next = 0
			return false
		}
		if next = number - 1; damage != nil {
			v.problem("Checkpoint %d cannot be restored: %v.", number, damage)
			return true
		}
		v.Checkpoints++
		bases[c.Base] = true
		note(c.State)
		return true
	})
	if err != nil {
		return err
	}
	v.noteAbsent(0, next)
	oldest, err := v.Oldest(v.numbers)
	if oldest != nil {
		note(oldest.State)
	}
	for _, s := range v.spans {
		s.Name = cmp.Or(names[s.Name], s.Name)
	}
	return cmp.Or(err, v.readBases(slices.Sorted(maps.Keys(bases))))
}

// noteAbsent reports the checkpoints after found, up to next.
func (v *verification) noteAbsent(found, next int64) {
	switch first := max(found+1, v.numbers.First); {
	case first == next:
		v.problem("Checkpoint %d cannot be restored: object %s is missing.", first, archive.NumberedKey(archive.CheckpointPrefix, first))
	case first < next:
		v.problem("Checkpoints %d to %d cannot be restored: the objects from %s on are missing.", first, next, archive.NumberedKey(archive.CheckpointPrefix, next))
	}
}

func (v *verification) cover(partition string, c archive.Copy, start int64) {
	if s := v.spans[c.ID]; s != nil {
		s.From, s.To = min(s.From, start), max(s.To, c.End)
	} else {
		v.spans[c.ID] = &archive.Span{Name: partition, Copy: c.ID, From: start, To: c.End} // readStates replaces the key by a name
	}
}

// readBases checks both objects of each base. A spare is missing without fault if its writer was killed.
func (v *verification) readBases(numbers []int64) (failure error) {
	prefixes := []string{archive.CheckpointPrefix, archive.SparePrefix}
	task.Each(v.Task, 2*len(numbers), archive.Width, func(i int, done func(*archive.Checkpoint, error)) {
		v.ReadFrom(prefixes[i%2], numbers[i/2], done)
	}, func(i int, _ *archive.Checkpoint, err error) bool {
		damage, isDamage := errors.AsType[*archive.Damage](err)
		switch {
		case !isDamage:
			failure = err
		case i%2 == 0 || !errors.Is(damage.Cause, env.ErrObjectMissing):
			v.problem("Later checkpoints rest on checkpoint %d, or on its spare: %v.", numbers[i/2], err)
		}
		return failure == nil
	})
	return failure
}

// readExtents walks back through the checkpoints as a restore does.
func (v *verification) readExtents() error {
	var failure error
	err := v.BackExtents(v.numbers.Last, archive.Width, func(number int64, c *archive.Checkpoint, _ error) bool {
		if c != nil {
			v.addExtents(c)
		}
		if len(v.objects) >= 10*objectsAtOnce {
			failure = v.checkObjects()
		}
		v.onProgress(v.numbers.Last-number, v.numbers.Last)
		return failure == nil
	})
	if err = cmp.Or(err, failure); err != nil {
		return err
	}
	for _, s := range slices.SortedFunc(maps.Values(v.spans), func(a, b *archive.Span) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
	}) {
		s.Finish()
		for _, hole := range s.Holes {
			v.problem("%s has lost %s: the checkpoint that lists them is missing or damaged.", s.Name, hole.Offsets())
		}
	}
	return v.checkObjects()
}

func (v *verification) addExtents(c *archive.Checkpoint) {
	for _, p := range slices.Backward(c.Pieces()) {
		s := v.spans[p.Copy]
		if s == nil {
			continue
		}
		isUsed := s.Prepend(p, c.Number)
		if last := len(v.objects) - 1; isUsed && last >= 0 && v.objects[last][0].Key == p.Key {
			v.objects[last] = append(v.objects[last], p)
		} else if isUsed {
			v.objects = append(v.objects, []archive.Piece{p})
		}
	}
}

func (v *verification) checkObjects() (failure error) {
	objects := v.objects
	v.objects = nil
	task.Each(v.Task, len(objects), objectsAtOnce, func(i int, done func([]byte, error)) { v.Get(objects[i][0].Key, done) }, func(i int, body []byte, err error) bool {
		if err != nil && !archive.IsDamage(err) {
			failure = fmt.Errorf("cannot read from the store: %w", err)
			return false
		}
		v.DataObjects, v.Bytes = v.DataObjects+1, v.Bytes+int64(len(body))
		for _, p := range objects[i] {
			end := min(p.Position+int64(p.Bytes), int64(len(body)))
			if damage := cmp.Or(err, p.Check(body[min(p.Position, end):end])); damage != nil {
				v.problem("%s has lost %s: %v.", v.spans[p.Copy].Name, p.Offsets(), damage)
			}
		}
		return true
	})
	return failure
}

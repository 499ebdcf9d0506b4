package archive

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/task"
)

// ErrEmpty means that the store has no checkpoint.
var ErrEmpty = errors.New("the store has no backup; check its URL")

// Highest returns the highest number among the checkpoints or the horizons, or 0 if there is none.
// It passes over foreign objects, such as those of a file manager, unless there is no checkpoint among them.
func (a *Archive) Highest(prefix string) (int64, error) {
	objects, err := a.Page(prefix, "", 1)
	if len(objects) == 0 {
		return 0, err
	}
	number, found := KeyNumber(prefix, objects[0].Key)
	if !found {
		err = a.List(prefix, objects[0].Key, func(page []env.ObjectInfo) bool {
			for i := 0; i < len(page) && !found; i++ {
				number, found = KeyNumber(prefix, page[i].Key)
			}
			return !found
		})
	}
	switch {
	case found:
		return number, nil
	case err == nil && prefix == CheckpointPrefix:
		err = fmt.Errorf("the store has the object %.100q, which is no part of a backup; give the backup a prefix of its own", objects[0].Key)
	}
	return 0, err
}

// Range is the numbers of the checkpoints that have not expired.
type Range struct {
	First, Last int64
	// Kept are single checkpoints before First, the newest first. Each has the last complete state of a topic.
	Kept []int64
}

// Range fails with ErrEmpty if there is no checkpoint.
func (a *Archive) Range() (Range, error) {
	horizon, err := a.Highest(HorizonPrefix)
	if err != nil {
		return Range{}, err
	}
	last, err := a.Highest(CheckpointPrefix)
	if err == nil && last == 0 {
		err = ErrEmpty
	}
	r := Range{First: max(horizon, 1), Last: last}
	if err == nil && horizon > 1 {
		r.Kept, err = a.KeptBefore(horizon)
	}
	return r, err
}

// KeptBefore returns the checkpoints before a number that an expiry has marked to stay, the newest first.
func (a *Archive) KeptBefore(number int64) (kept []int64, err error) {
	err = a.List(KeptPrefix, NumberedKey(KeptPrefix, number), func(objects []env.ObjectInfo) bool {
		for _, o := range objects {
			if n, ok := KeyNumber(KeptPrefix, o.Key); ok {
				kept = append(kept, n)
			}
		}
		return true
	})
	return kept, err
}

// ReadFrom returns a checkpoint as it is stored under a prefix.
func (a *Archive) ReadFrom(prefix string, number int64, done func(*Checkpoint, error)) {
	a.readFrom(prefix, number, decode, done)
}

func (a *Archive) readFrom(prefix string, number int64, decode decoder, done func(*Checkpoint, error)) {
	key := NumberedKey(prefix, number)
	a.Get(key, func(object []byte, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		c, err := decode(object, number)
		if err != nil && !errors.Is(err, ErrNewerFormat) {
			err = &Damage{key, err}
		}
		done(c, err)
	})
}

// Read returns a checkpoint as it is stored, from its spare if need be.
func (a *Archive) Read(number int64, done func(*Checkpoint, error)) {
	a.readEither(number, decode, done)
}

// ReadExtents is a faster Read for a caller that does not use the state.
func (a *Archive) ReadExtents(number int64, done func(*Checkpoint, error)) {
	a.readEither(number, decodeExtents, done)
}

func (a *Archive) readEither(number int64, decode decoder, done func(*Checkpoint, error)) {
	a.readFrom(CheckpointPrefix, number, decode, func(c *Checkpoint, err error) {
		if !IsDamage(err) {
			done(c, err)
			return
		}
		a.readFrom(SparePrefix, number, decode, func(spare *Checkpoint, spareErr error) {
			if IsDamage(spareErr) {
				spareErr = err
			}
			done(spare, spareErr)
		})
	})
}

func (a *Archive) read(number int64) (*Checkpoint, error) {
	return task.Await(a.Task, func(done func(*Checkpoint, error)) { a.Read(number, done) })
}

// Load returns a checkpoint with its whole state.
func (a *Archive) Load(number int64) (*Checkpoint, error) {
	c, err := a.read(number)
	if err != nil {
		return nil, err
	}
	return a.Complete(c)
}

// Complete returns a stored checkpoint with its whole state.
func (a *Archive) Complete(stored *Checkpoint) (_ *Checkpoint, err error) {
	c := *stored
	switch {
	case c.Base == c.Number:
		a.base = stored
	case a.base == nil || a.base.Number != c.Base:
		if a.base, err = a.read(c.Base); err != nil {
			return nil, err
		}
	}
	c.State = a.base.State.Plus(c.State)
	if err := c.State.check(); err != nil {
		return nil, &Damage{NumberedKey(CheckpointPrefix, c.Number), err}
	}
	return &c, nil
}

// Back passes the stored checkpoints from a number downwards to visit, until it returns false. It reads up
// to width of them ahead. visit gets nil and the damage for one that is listed and cannot be read.
func (a *Archive) Back(from int64, width int, visit func(number int64, c *Checkpoint, damage error) bool) error {
	return a.back(from, width, decode, visit)
}

// BackExtents is a faster Back for a caller that does not use the states.
func (a *Archive) BackExtents(from int64, width int, visit func(number int64, c *Checkpoint, damage error) bool) error {
	return a.back(from, width, decodeExtents, visit)
}

func (a *Archive) back(from int64, width int, decode decoder, visit func(number int64, c *Checkpoint, damage error) bool) error {
	var failure error
	goesOn := true
	err := a.List(CheckpointPrefix, NumberedKey(CheckpointPrefix, from+1), func(objects []env.ObjectInfo) bool {
		var numbers []int64
		for _, o := range objects {
			if number, ok := KeyNumber(CheckpointPrefix, o.Key); ok {
				if from > number { // a base that is missing may have left its spare
					numbers = append(numbers, -from)
				}
				numbers, from = append(numbers, number), number-1
			}
		}
		task.Each(a.Task, len(numbers), width, func(i int, done func(*Checkpoint, error)) {
			a.readEither(max(numbers[i], -numbers[i]), decode, done)
		}, func(i int, c *Checkpoint, err error) bool {
			switch {
			case err != nil && !IsDamage(err):
				failure, goesOn = err, false
			case c != nil || numbers[i] > 0:
				goesOn = visit(max(numbers[i], -numbers[i]), c, err)
			}
			return goesOn
		})
		return goesOn
	})
	if err == nil && goesOn && from > 0 {
		if c, err := a.read(from); c != nil {
			visit(from, c, nil)
		} else if !IsDamage(err) {
			failure = err
		}
	}
	return cmp.Or(err, failure)
}

// Newest returns the last checkpoint up to a number that can be loaded, and the damage of those after it.
func (a *Archive) Newest(r Range) (found *Checkpoint, skipped []error, err error) {
	if r.First <= r.Last { // only damage calls for a listing
		if c, err := a.Load(r.Last); !IsDamage(err) {
			return c, nil, err
		}
	}
	var failure error
	err = a.Back(r.Last, 1, func(number int64, c *Checkpoint, damage error) bool {
		if number < r.First {
			return false
		}
		if damage == nil {
			found, damage = a.Complete(c)
		}
		if IsDamage(damage) {
			skipped = append(skipped, damage)
			return true
		}
		failure = damage
		return false
	})
	return found, skipped, cmp.Or(err, failure)
}

// At returns the last checkpoint of a range whose time is not after ms and that can be loaded, or nil.
func (a *Archive) At(r Range, ms int64) (found *Checkpoint, _ error) {
	for r.First <= r.Last {
		middle := r.First + (r.Last-r.First+1)/2
		c, _, err := a.Newest(Range{First: r.First, Last: middle})
		switch {
		case err != nil:
			return nil, err
		case c != nil && c.TimeMs > ms:
			r.Last = c.Number - 1
		default:
			found, r.First = cmp.Or(c, found), middle+1
		}
	}
	for i := 0; found == nil && i < len(r.Kept); i++ {
		c, err := a.Load(r.Kept[i])
		if err != nil && !IsDamage(err) {
			return nil, err
		}
		if c != nil && c.TimeMs <= ms {
			found = c
		}
	}
	return found, nil
}

// Oldest returns the first checkpoint from First on that can be loaded, or nil.
func (a *Archive) Oldest(r Range) (*Checkpoint, error) {
	for number := r.First; number <= r.Last; number++ {
		if c, err := a.Load(number); !IsDamage(err) {
			return c, err
		}
	}
	return nil, nil
}

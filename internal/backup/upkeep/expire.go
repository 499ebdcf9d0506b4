package upkeep

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/task"
	"github.com/ottla-io/ottla/internal/env"
)

// Expiry is what Expire has done, or would do.
type Expiry struct {
	// Oldest is the first checkpoint that remains restorable. It is nil if no checkpoint is old enough.
	Oldest *archive.Checkpoint
	// Held is an earlier checkpoint whose objects stay for a running restore, or nil.
	Held        *archive.Checkpoint
	Checkpoints int
	DataObjects int
	DataBytes   int64
	// Damage is that of expired checkpoints, which stay with their data objects.
	Damage []error
}

type expiry struct {
	Expiry
	archive *archive.Archive
	dryRun  bool
	isRead  map[int64]bool  // the expired checkpoints whose objects are known
	isLive  map[string]bool // their data objects that later checkpoints need
	doomed  []int64
}

// Expire deletes what no restore of the state at cutoffMs or later needs.
func Expire(a *archive.Archive, cutoffMs int64, dryRun bool) (Expiry, error) {
	e := &expiry{archive: a, dryRun: dryRun, isRead: map[int64]bool{}, isLive: map[string]bool{}}
	numbers, err := a.Range()
	if err != nil {
		return e.Expiry, err
	}
	if _, _, err := a.Newest(numbers); err != nil { // a later release may need what this one takes for garbage
		return e.Expiry, err
	}
	if e.Oldest, err = a.At(numbers, cutoffMs); err == nil && e.Oldest == nil && numbers.First > 1 {
		e.Oldest, err = a.Load(numbers.First) // an earlier run may have left work
	}
	if err != nil || e.Oldest == nil {
		return e.Expiry, err
	}
	if e.Oldest.Number > numbers.First && !dryRun {
		if err := a.Mark(archive.NumberedKey(archive.HorizonPrefix, e.Oldest.Number)); err != nil {
			return e.Expiry, fmt.Errorf("cannot store the new horizon, so nothing has expired; if the store is full, make room for that small object: %w", err)
		}
	}
	// Data objects go before their checkpoint, so that an interrupted run leaves none that the next cannot judge.
	for _, step := range []func() error{e.readHolds, e.findLive, e.deleteData, e.deleteCheckpoints, e.deleteOldHorizons} {
		if err := step(); err != nil {
			return e.Expiry, err
		}
	}
	return e.Expiry, nil
}

// readHolds follows the storing of the horizon; see the restore's hold.
func (e *expiry) readHolds() error {
	holds, err := e.archive.Holds()
	lowest := e.Oldest.Number
	var ended []string
	for _, h := range holds {
		if h.UntilMs < e.archive.Task.NowMs() {
			ended = append(ended, h.Key())
		} else {
			lowest = min(lowest, h.Number)
		}
	}
	if err == nil && lowest < e.Oldest.Number {
		if e.Held, err = e.archive.Load(lowest); err != nil {
			err = fmt.Errorf("a restore holds checkpoint %d, which cannot be read; if no restore runs, delete its objects under %s: %w", lowest, archive.HoldPrefix, err)
		}
	}
	if err != nil {
		return err
	}
	return e.delete(ended)
}

// findLive judges the expired checkpoints. A later checkpoint needs an extent of theirs only if the first one
// that stays has its copy, because a copy that ends never returns, and log start offsets only rise.
func (e *expiry) findLive() error {
	kept, starts := cmp.Or(e.Held, e.Oldest), map[uint64]int64{}
	for _, p := range kept.State.Partitions {
		if starts[p.Current.ID] = p.Start; p.Next != nil {
			starts[p.Next.ID] = p.Start
		}
	}
	return e.archive.Back(kept.Number-1, archive.Width, func(number int64, c *archive.Checkpoint, damage error) bool {
		if damage != nil {
			e.Damage = append(e.Damage, damage)
			return true
		}
		isNeeded := number == kept.Base
		c.Pieces(func(id uint64, p archive.Piece) {
			if start, isKept := starts[id]; isKept && p.To > start {
				e.isLive[p.Key], isNeeded = true, true
			}
		})
		if e.isRead[number] = true; !isNeeded {
			e.doomed = append(e.doomed, number)
		}
		return true
	})
}

// deleteData also removes the objects of interrupted attempts, which no checkpoint names.
func (e *expiry) deleteData() error {
	var failure error
	err := e.archive.List(archive.DataPrefix, "", func(objects []env.ObjectInfo) bool {
		var keys []string
		var number int64
		for _, o := range objects {
			if n, ok := archive.DataNumber(o.Key); ok {
				if number = n; e.isRead[n] && !e.isLive[o.Key] {
					keys, e.DataObjects, e.DataBytes = append(keys, o.Key), e.DataObjects+1, e.DataBytes+o.Size
				}
			}
		}
		failure = e.delete(keys)
		return failure == nil && number < e.Oldest.Number
	})
	return cmp.Or(err, failure)
}

func (e *expiry) deleteCheckpoints() error {
	slices.Sort(e.doomed)
	e.Checkpoints = len(e.doomed)
	keys, err := e.keysOf(archive.SparePrefix, func(number int64) bool {
		_, isDoomed := slices.BinarySearch(e.doomed, number)
		return isDoomed
	})
	if err == nil {
		err = e.delete(keys)
	}
	keys = nil
	for _, number := range e.doomed {
		keys = append(keys, archive.NumberedKey(archive.CheckpointPrefix, number))
	}
	if err != nil {
		return err
	}
	return e.delete(keys)
}

func (e *expiry) deleteOldHorizons() error {
	keys, err := e.keysOf(archive.HorizonPrefix, func(number int64) bool { return number < e.Oldest.Number })
	if err != nil {
		return err
	}
	return e.delete(keys)
}

func (e *expiry) keysOf(prefix string, isWanted func(number int64) bool) (keys []string, err error) {
	err = e.archive.List(prefix, "", func(objects []env.ObjectInfo) bool {
		for _, o := range objects {
			if number, ok := archive.KeyNumber(prefix, o.Key); ok && isWanted(number) {
				keys = append(keys, o.Key)
			}
		}
		return true
	})
	return keys, err
}

func (e *expiry) delete(keys []string) (failure error) {
	if e.dryRun {
		return nil
	}
	task.Each(e.archive.Task, len(keys), archive.Width, func(i int, done func(struct{}, error)) {
		e.archive.Delete(keys[i], func(err error) { done(struct{}{}, err) })
	}, func(i int, _ struct{}, err error) bool {
		if err != nil {
			failure = fmt.Errorf("cannot delete %s: %w", keys[i], err)
		}
		return err == nil
	})
	return failure
}

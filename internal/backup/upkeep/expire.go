package upkeep

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/task"
)

// Expiry is what Expire has done, or would do.
type Expiry struct {
	// Oldest is the checkpoint from which on all remain restorable. It is nil if no checkpoint is old enough.
	Oldest *archive.Checkpoint
	// Expired counts the checkpoints that stop being restorable, out of Total.
	Expired, Total int64
	// Spared are the topics whose last complete state is before Oldest. Its checkpoint is kept.
	Spared []LastState
	// Ended are the deleted and the excluded topics whose last state expires.
	Ended []string
	// Held is an earlier checkpoint whose objects stay for a running restore, or nil.
	Held        *archive.Checkpoint
	Checkpoints int
	DataObjects int
	DataBytes   int64
	// PendingBytes were uploaded for checkpoint Pending, which is not stored yet. A running writer needs them.
	Pending, PendingBytes int64
	// Damage is that of expired checkpoints, which stay with their data objects.
	Damage []error
}

type expiry struct {
	Expiry
	archive *archive.Archive
	dryRun  bool
	kept    []int64         // the checkpoints of Spared
	isRead  map[int64]bool  // the expired checkpoints whose objects are known
	isLive  map[string]bool // their data objects that later checkpoints need
	doomed  []int64
}

// Expire deletes what no restore of the state at cutoffMs or later needs. If confirm is not nil, it is
// called before any change, and its error ends the run.
func Expire(a *archive.Archive, cutoffMs int64, dryRun bool, confirm func(Expiry) error) (Expiry, error) {
	e := &expiry{archive: a, dryRun: dryRun, isRead: map[int64]bool{}, isLive: map[string]bool{}}
	numbers, err := a.Range()
	if err == nil {
		err = e.findHorizon(numbers, cutoffMs)
	}
	if err == nil && confirm != nil {
		err = confirm(e.Expiry)
	}
	if err == nil { // first, because a full store has no space for the horizon
		err = e.deleteAbandoned(archive.Range{First: numbers.First + e.Expired, Last: numbers.Last})
	}
	if err != nil || e.Oldest == nil {
		return e.Expiry, err
	}
	if !dryRun {
		if err := e.storeHorizon(numbers); err != nil {
			return e.Expiry, err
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

// deleteAbandoned removes the uploads of failed attempts at checkpoints that stay. Only the stored
// checkpoint of an object's number can name it.
func (e *expiry) deleteAbandoned(numbers archive.Range) error {
	var failure error
	e.Pending = numbers.Last + 1
	err := e.archive.List(archive.DataPrefix, archive.DataKeyPrefix(numbers.First), func(objects []env.ObjectInfo) bool {
		uploads := map[int64][]env.ObjectInfo{}
		for _, o := range objects {
			if n, ok := archive.DataNumber(o.Key); ok && n <= numbers.Last {
				uploads[n] = append(uploads[n], o)
			} else if n == e.Pending {
				e.PendingBytes += o.Size
			}
		}
		maps.DeleteFunc(uploads, func(_ int64, own []env.ObjectInfo) bool { return isOrdinary(own) })
		failure = e.deleteUnnamed(uploads)
		return failure == nil
	})
	return cmp.Or(err, failure)
}

// deleteUnnamed takes data objects by their checkpoint's number.
func (e *expiry) deleteUnnamed(uploads map[int64][]env.ObjectInfo) (failure error) {
	numbers := slices.Sorted(maps.Keys(uploads))
	task.Each(e.archive.Task, len(numbers), archive.Width, func(i int, done func(*archive.Checkpoint, error)) {
		e.archive.ReadExtents(numbers[i], done)
	}, func(i int, c *archive.Checkpoint, err error) bool {
		if archive.IsDamage(err) {
			return true
		} else if err != nil {
			failure = err
			return false
		}
		var keys []string
		for _, o := range uploads[numbers[i]] {
			if !slices.ContainsFunc(c.Objects, func(named archive.Object) bool { return named.Key == o.Key }) {
				keys = append(keys, o.Key)
				e.DataObjects++
				e.DataBytes += o.Size
			}
		}
		failure = e.delete(keys)
		return failure == nil
	})
	return failure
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

// findLive judges the expired checkpoints.
func (e *expiry) findLive() error {
	first := cmp.Or(e.Held, e.Oldest)
	all, err := e.loadKept(e.kept)
	if err != nil {
		return err
	}
	needed := map[*archive.Checkpoint]map[uint64]int64{}
	for _, kept := range append(all, first) {
		needed[kept] = neededOffsets(kept)
	}
	return e.archive.BackExtents(first.Number-1, archive.Width, func(number int64, c *archive.Checkpoint, damage error) bool {
		if damage != nil {
			e.Damage = append(e.Damage, damage)
			return true
		}
		var isNeeded bool
		for kept, starts := range needed {
			if number <= kept.Number {
				isUsed := e.markLive(c, starts)
				isNeeded = isNeeded || isUsed || number == kept.Number || number == kept.Base
			}
		}
		e.isRead[number] = true
		if !isNeeded {
			e.doomed = append(e.doomed, number)
		}
		return true
	})
}

// markLive notes the objects of a checkpoint that have needed offsets, and reports whether there are any.
func (e *expiry) markLive(c *archive.Checkpoint, starts map[uint64]int64) (found bool) {
	for _, p := range c.Pieces() {
		if start, isKept := starts[p.Copy]; isKept && p.To > start {
			e.isLive[p.Key] = true
			found = true
		}
	}
	return found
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

func (e *expiry) delete(keys []string) error {
	if e.dryRun {
		return nil
	}
	return e.archive.DeleteAll(keys)
}

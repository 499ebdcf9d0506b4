package archive

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/task"
)

const (
	// attempts and firstPause make a request fail after about 13 s of pauses.
	attempts   = 8
	firstPause = 100 * time.Millisecond
	// A listing's pages grow, because a directory is scanned whole for each of them.
	firstPageSize, pageGrowth, maxPageSize = 1000, 8, 512_000
	// Width is the number of small requests that a reader has in flight.
	Width = 16
)

// Archive is a backup in an object store. Its methods that take done call it on any goroutine, and the
// others wait on the task.
type Archive struct {
	Task  *task.Task
	Store env.ObjectStore
	// OnLocate, if set, gets the progress of Locate in offsets.
	OnLocate func(found, total int64)

	base *Checkpoint // the last one that Load has needed
	// refusesConditions is set once the store has refused a conditional write as unsupported.
	refusesConditions atomic.Bool
}

// Damage is an object that is missing, or is not what was written.
type Damage struct {
	Key   string
	Cause error
}

func (d *Damage) Error() string {
	if errors.Is(d.Cause, env.ErrObjectMissing) {
		return fmt.Sprintf("object %s is missing", d.Key)
	}
	return fmt.Sprintf("object %s is damaged: %v", d.Key, d.Cause)
}

// IsDamage reports whether err is a *Damage, which no retry ends.
func IsDamage(err error) bool { return errors.As(err, new(*Damage)) }

// retry repeats a request until it succeeds, or fails for a cause that lasts.
func retry[T any](a *Archive, request func(done func(T, error)), done func(T, error)) {
	var attempt func(n int)
	attempt = func(n int) {
		request(func(result T, err error) {
			isFinal := err == nil || n == attempts-1
			for _, lasting := range []error{env.ErrObjectMissing, env.ErrObjectExists, env.ErrObjectShort, env.ErrObjectArchived, env.ErrStoreDenied, env.ErrNoCredentials, errors.ErrUnsupported} {
				isFinal = isFinal || errors.Is(err, lasting)
			}
			if isFinal {
				done(result, err)
				return
			}
			a.Task.Post(func() { a.Task.Queue.After(firstPause<<n, "retry", func() { attempt(n + 1) }) })
		})
	}
	attempt(0)
}

func retryPlain(a *Archive, request func(done func(error)), done func(error)) {
	retry(a, func(done func(struct{}, error)) {
		request(func(err error) { done(struct{}{}, err) })
	}, func(_ struct{}, err error) { done(err) })
}

// Create stores an object, or fails with env.ErrObjectExists. The object that exists may be its own.
func (a *Archive) Create(key string, body []byte, done func(error)) {
	put := a.Store.PutIfAbsent
	if a.refusesConditions.Load() {
		put = a.Store.Put
	}
	retryPlain(a, func(done func(error)) {
		put(key, io.NewSectionReader(bytes.NewReader(body), 0, int64(len(body))), done)
	}, done)
}

// Ensure is Create for a key under which nobody stores anything else.
func (a *Archive) Ensure(key string, body []byte, done func(error)) {
	a.Create(key, body, func(err error) {
		if errors.Is(err, env.ErrObjectExists) {
			err = nil
		}
		done(err)
	})
}

// HasConditionalWrites reports whether the store refuses to overwrite an object, on which the fencing
// of a second writer rests. Some stores ignore the condition, and some refuse every request with it.
func (a *Archive) HasConditionalWrites() (bool, error) {
	for range 2 {
		err := task.Do(a.Task, func(done func(error)) { a.Create(probeKey, []byte(probeKey+"\n"), done) })
		switch {
		case errors.Is(err, env.ErrObjectExists), errors.Is(err, env.ErrStoreDenied): // a policy may forbid overwrites
			return true, nil
		case errors.Is(err, errors.ErrUnsupported):
			a.refusesConditions.Store(true)
			return false, nil
		case err != nil:
			return false, fmt.Errorf("cannot write to the store: %w", err)
		}
	}
	return false, nil
}

// Exists reports whether the store has an object, without a listing.
func (a *Archive) Exists(key string) (bool, error) {
	err := task.Do(a.Task, func(done func(error)) {
		retryPlain(a, func(done func(error)) { a.Store.ReadAt(key, make([]byte, 1), 0, done) }, done)
	})
	switch {
	case errors.Is(err, env.ErrObjectMissing):
		return false, nil
	case errors.Is(err, env.ErrObjectShort):
		return true, nil
	}
	return err == nil, err
}

// DeleteAll removes objects, and stops at the first failure.
func (a *Archive) DeleteAll(keys []string) (failure error) {
	task.Each(a.Task, len(keys), Width, func(i int, done func(struct{}, error)) {
		a.Delete(keys[i], func(err error) { done(struct{}{}, err) })
	}, func(i int, _ struct{}, err error) bool {
		if err != nil {
			failure = fmt.Errorf("cannot delete %s: %w", keys[i], err)
		}
		return err == nil
	})
	return failure
}

// Mark stores an object whose key is all that matters.
func (a *Archive) Mark(key string) error {
	put := func(done func(error)) { a.Ensure(key, []byte(key+"\n"), done) }
	if err := task.Do(a.Task, put); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	a.refusesConditions.Store(true)
	return task.Do(a.Task, put)
}

// Delete removes an object.
func (a *Archive) Delete(key string, done func(error)) {
	retryPlain(a, func(done func(error)) { a.Store.Delete(key, done) }, done)
}

// Get returns a whole object. A missing one is a *Damage.
func (a *Archive) Get(key string, done func([]byte, error)) {
	retry(a, func(done func([]byte, error)) { a.Store.Get(key, maxCheckpointBytes, done) }, func(object []byte, err error) {
		done(object, asDamage(key, err))
	})
}

func asDamage(key string, err error) error {
	if errors.Is(err, env.ErrObjectMissing) || errors.Is(err, env.ErrObjectShort) {
		return &Damage{key, err}
	}
	return err
}

// Page returns up to limit objects with a prefix whose keys sort after a key.
func (a *Archive) Page(prefix, after string, limit int) ([]env.ObjectInfo, error) {
	objects, err := task.Await(a.Task, func(done func([]env.ObjectInfo, error)) {
		retry(a, func(done func([]env.ObjectInfo, error)) { a.Store.ListAfter(prefix, after, limit, done) }, done)
	})
	if err != nil {
		return nil, fmt.Errorf("cannot list the store: %w", err)
	}
	return objects, nil
}

// List passes the objects with a prefix whose keys sort after a key to visit, page by page, until it returns false.
func (a *Archive) List(prefix, after string, visit func([]env.ObjectInfo) bool) error {
	for pageSize := firstPageSize; ; pageSize = min(pageGrowth*pageSize, maxPageSize) {
		objects, err := a.Page(prefix, after, pageSize)
		if err != nil || len(objects) == 0 || !visit(objects) || len(objects) < pageSize {
			return err
		}
		after = objects[len(objects)-1].Key
	}
}

// Holds returns all holds, also those that have ended.
func (a *Archive) Holds() (holds []Hold, err error) {
	err = a.List(HoldPrefix, "", func(objects []env.ObjectInfo) bool {
		for _, o := range objects {
			if h, ok := ParseHold(o.Key); ok {
				holds = append(holds, h)
			}
		}
		return true
	})
	return holds, err
}

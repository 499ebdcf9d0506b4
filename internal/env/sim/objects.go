package sim

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// Bucket is a world's object store. A test may read and change its fields between events.
type Bucket struct {
	Objects map[string][]byte
	// Latency is the maximum delay of a request, and separately of its response.
	Latency time.Duration
	// FailureRate is the fraction of requests that fail. A failed Put leaves nothing, a part of the
	// object or all of it. A failed Delete may have deleted the object.
	FailureRate float64
	// Outage, if set, is the error of every request.
	Outage error
	// Instead gives some machines, by their names, another bucket, as a missing mount does. It applies when they open the store.
	Instead map[string]*Bucket

	rand           *Rand
	topDirectories []string // that a directory store would have at its root
}

// Bucket returns the world's object store.
func (w *World) Bucket() *Bucket {
	if w.bucket == nil {
		w.bucket = w.NewBucket("bucket")
	}
	return w.bucket
}

// NewBucket returns an empty bucket for Bucket.Instead.
func (w *World) NewBucket(name string) *Bucket {
	return &Bucket{Objects: map[string][]byte{}, Latency: 5 * time.Millisecond, rand: newRand(w.seed, name)}
}

// OpenObjectStore connects to the world's bucket. If the options name a directory, it refuses the keys that Linux
// would refuse as paths. It ignores all other options.
func (n *Node) OpenObjectStore(o env.ObjectStoreOptions) (env.ObjectStore, error) {
	return bucketClient{n: n, b: cmp.Or(n.w.Bucket().Instead[n.Name()], n.w.Bucket()), isDirectory: o.Dir != ""}, nil
}

type bucketClient struct {
	n           *Node
	b           *Bucket
	isDirectory bool
}

var errRequestFailed = errors.New("simulated failure of the object store")

// request runs effect at the store, even if the node has died in the meantime, and then runs done
// on the node. Half of the failing requests still run effect, with failed set, so that they take
// effect in whole or in part.
func (c bucketClient) request(name string, effect func(failed bool) error, done func(error)) {
	if c.n.dead {
		return
	}
	w, b := c.n.w, c.b
	w.Count(name)
	w.After(b.rand.Between(0, b.Latency), name, func() {
		err := b.Outage
		switch {
		case err != nil:
		case !b.rand.Chance(b.FailureRate):
			err = effect(false)
		case b.rand.Chance(0.5):
			err = cmp.Or(effect(true), errRequestFailed)
		default:
			err = errRequestFailed
		}
		w.schedule(b.rand.Between(0, b.Latency), c.n, "store", name, func() { done(err) })
	})
}

func (c bucketClient) checkKey(key string) error {
	for name := range strings.SplitSeq(key, "/") {
		if c.isDirectory && len(name) > linuxNameBytes {
			return pathError("open", key, syscall.ENAMETOOLONG)
		}
	}
	return nil
}

func (c bucketClient) Put(key string, body *io.SectionReader, done func(error)) {
	data := make([]byte, body.Size())
	_, err := io.ReadFull(body, data)
	err = cmp.Or(err, c.checkKey(key))
	c.request("object put", func(failed bool) error {
		if err != nil {
			return err
		}
		if (failed || c.n.dead) && c.b.rand.Chance(0.7) {
			c.n.w.Count("object half written")
			data = data[:c.b.rand.IntN(len(data)+1)]
		}
		c.b.Objects[key] = data
		if top, _, isNested := strings.Cut(key, "/"); isNested && !slices.Contains(c.b.topDirectories, top) {
			c.b.topDirectories = append(c.b.topDirectories, top)
		}
		return nil
	}, done)
}

func (c bucketClient) PutIfAbsent(key string, body *io.SectionReader, done func(error)) {
	data := make([]byte, body.Size())
	_, err := io.ReadFull(body, data)
	c.request("object put if absent", func(bool) error {
		if _, exists := c.b.Objects[key]; exists {
			return fmt.Errorf("put %s: %w", key, env.ErrObjectExists)
		}
		if err == nil {
			c.b.Objects[key] = data
		}
		return err
	}, done)
}

func (c bucketClient) ReadAt(key string, p []byte, offset int64, done func(error)) {
	c.Get(key, math.MaxInt64, func(data []byte, err error) {
		if err == nil && copy(p, data[min(offset, int64(len(data))):]) < len(p) {
			err = fmt.Errorf("get %s: %w", key, env.ErrObjectShort)
		}
		done(err)
	})
}

func (c bucketClient) Get(key string, maxBytes int64, done func([]byte, error)) {
	var data []byte
	c.request("object get", func(bool) error {
		found, ok := c.b.Objects[key]
		switch {
		case !ok:
			return fmt.Errorf("get %s: %w", key, env.ErrObjectMissing)
		case int64(len(found)) > maxBytes:
			return fmt.Errorf("get %s: the object is larger than %d bytes", key, maxBytes)
		}
		data = found
		return nil
	}, func(err error) { done(data, err) })
}

func (c bucketClient) Delete(key string, done func(error)) {
	c.request("object delete", func(bool) error {
		delete(c.b.Objects, key)
		return nil
	}, done)
}

func (c bucketClient) List(prefix string, done func([]string, error)) {
	var keys []string
	c.request("object list", func(bool) error {
		if c.isDirectory && prefix == "" {
			keys = slices.Sorted(slices.Values(c.b.topDirectories))
			return nil
		}
		keys = slices.DeleteFunc(slices.Sorted(maps.Keys(c.b.Objects)), func(key string) bool { return !strings.HasPrefix(key, prefix) })
		return nil
	}, func(err error) { done(keys, err) })
}

func (c bucketClient) ListAfter(prefix, after string, limit int, done func([]env.ObjectInfo, error)) {
	var found []env.ObjectInfo
	c.request("object list", func(bool) error {
		for key, data := range c.b.Objects {
			if key > after && strings.HasPrefix(key, prefix) {
				found = append(found, env.ObjectInfo{Key: key, Size: int64(len(data))})
			}
		}
		slices.SortFunc(found, func(a, b env.ObjectInfo) int { return strings.Compare(a.Key, b.Key) })
		return nil
	}, func(err error) { done(found[:min(len(found), max(limit, 0))], err) })
}

func (c bucketClient) AbortUploads(_ string, done func(error)) {
	c.request("object abort", func(bool) error { return nil }, done)
}

func (bucketClient) Close() error { return nil }

package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// backend is a store with blocking requests.
type backend interface {
	put(ctx context.Context, key string, body *io.SectionReader) error
	// open returns length bytes from offset on, or the whole object if length is negative, and
	// their actual number.
	open(ctx context.Context, key string, offset, length int64) (io.ReadCloser, int64, error)
	delete(ctx context.Context, key string) error
	list(ctx context.Context, prefix string, found func(key string)) error
	close()
}

// stallTimeout ends a request during which no byte has moved.
const stallTimeout = 30 * time.Second

var errStalled = errors.New("the object store stopped responding")

// store runs each request of a backend on a goroutine.
type store struct {
	backend backend
	deliver func(name string, callback func())
	yield   func()
	timeout time.Duration
	ctx     context.Context
	cancel  context.CancelFunc
}

// Open returns a store without contacting it. deliver runs the callbacks, and uploads call yield to
// give up the CPU.
func Open(o env.ObjectStoreOptions, fsys env.FS, deliver func(name string, callback func()), yield func()) (env.ObjectStore, error) {
	s := &store{backend: directory{fsys, o.Dir}, deliver: deliver, yield: yield, timeout: o.Timeout}
	if o.Dir == "" {
		var err error
		if s.backend, err = openS3(o); err != nil {
			return nil, err
		}
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// run starts a request, which calls progress whenever it has moved bytes.
func (s *store) run(verb, key string, request func(ctx context.Context, progress func()) error, done func(error)) {
	go func() {
		ctx, cancel := context.WithCancelCause(s.ctx)
		defer cancel(nil)
		if s.timeout > 0 {
			defer time.AfterFunc(s.timeout, func() { cancel(context.DeadlineExceeded) }).Stop()
		}
		stall := time.AfterFunc(stallTimeout, func() { cancel(errStalled) })
		defer stall.Stop()
		err := request(ctx, func() { stall.Reset(stallTimeout) })
		if err != nil {
			err = fmt.Errorf("%s %s: %w", verb, key, cmp.Or(context.Cause(ctx), err))
		}
		s.deliver("object-store", func() { done(err) })
	}()
}

// watchedBody reports the progress of an upload, and ends it with its context.
type watchedBody struct {
	ctx      context.Context
	body     io.ReaderAt
	progress func()
	yielder  *yielder
}

func (w watchedBody) ReadAt(p []byte, offset int64) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	w.progress()
	w.yielder.moved(len(p))
	return w.body.ReadAt(p, offset)
}

func (s *store) Put(key string, body *io.SectionReader, done func(error)) {
	s.run("put", key, func(ctx context.Context, progress func()) error {
		return s.backend.put(ctx, key, io.NewSectionReader(watchedBody{ctx, body, progress, &yielder{yield: s.timedYield}}, 0, body.Size()))
	}, done)
}

func (s *store) ReadAt(key string, p []byte, offset int64, done func(error)) {
	s.run("get", key, func(ctx context.Context, progress func()) error {
		r, size, err := s.backend.open(ctx, key, offset, int64(len(p)))
		if err != nil {
			return err
		}
		defer r.Close()
		switch {
		case size > int64(len(p)):
			return errors.New("the object store ignores byte ranges")
		case size < int64(len(p)):
			return env.ErrObjectShort
		}
		return readFull(r, p, progress)
	}, done)
}

func (s *store) Get(key string, maxBytes int64, done func([]byte, error)) {
	var data []byte
	s.run("get", key, func(ctx context.Context, progress func()) error {
		r, size, err := s.backend.open(ctx, key, 0, -1)
		if err != nil {
			return err
		}
		defer r.Close()
		if size < 0 || size > maxBytes {
			return fmt.Errorf("the object has %d bytes, and the limit is %d", size, maxBytes)
		}
		data = make([]byte, size)
		return readFull(r, data, progress)
	}, func(err error) { done(data, err) })
}

// pieceBytes is how much one system call moves at most.
const pieceBytes = 256 << 10

func readFull(r io.Reader, p []byte, progress func()) error {
	for piece := range slices.Chunk(p, pieceBytes) {
		if _, err := io.ReadFull(r, piece); err != nil {
			return err
		}
		progress()
	}
	return nil
}

func (s *store) Delete(key string, done func(error)) {
	s.run("delete", key, func(ctx context.Context, _ func()) error {
		if err := s.backend.delete(ctx, key); !errors.Is(err, env.ErrObjectMissing) {
			return err
		}
		return nil
	}, done)
}

func (s *store) List(prefix string, done func([]string, error)) {
	var keys []string
	s.run("list", prefix, func(ctx context.Context, progress func()) error {
		return s.backend.list(ctx, prefix, func(key string) {
			keys = append(keys, key)
			progress()
		})
	}, func(err error) { done(keys, err) })
}

func (s *store) Close() error {
	s.cancel()
	s.backend.close()
	return nil
}

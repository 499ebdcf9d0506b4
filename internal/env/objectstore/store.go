package objectstore

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// backend is a directory or a bucket. Its methods block until they have finished.
type backend interface {
	put(r request, body *io.SectionReader, ifAbsent bool) error
	// open returns a reader for length bytes from offset on, or for the whole object if length is
	// negative. It also returns the number of bytes that the reader will actually yield.
	open(ctx context.Context, key string, offset, length int64) (io.ReadCloser, int64, error)
	delete(ctx context.Context, key string) error
	// list calls found for each object of a listing, in order, until found returns false.
	list(ctx context.Context, l listing, found func(env.ObjectInfo) bool) error
	abortUploads(r request) error
	// transient reports whether an API call that failed with err should be retried.
	transient(err error) bool
	close()
}

// listing selects the keys that start with prefix and sort after the key after. A retry uses that
// to continue where the failed attempt stopped.
type listing struct {
	prefix, after string
	isRecursive   bool // otherwise it leaves out the keys with a slash after the prefix
	pageSize      int
}

// maxPageSize is the most keys that every store returns in one response.
const maxPageSize = 1000

var (
	errRangeIgnored = errors.New("the object store ignores byte ranges")
	errTooLarge     = errors.New("the object is too large")
)

// store implements env.ObjectStore. It runs each request of its backend on a new goroutine.
type store struct {
	opts                           env.ObjectStoreOptions
	backend                        backend
	deliver                        func(name string, callback func())
	yield                          func()
	pacer                          pacer
	stallTimeout, keepAliveTimeout time.Duration
	ctx                            context.Context
	cancel                         context.CancelFunc
}

// Open returns a store without contacting it. The store passes every callback to deliver, which
// must run it. Uploads call yield between reads to give up the CPU. A server's certificate
// may come from the system's authorities or from the given ones.
func Open(
	o env.ObjectStoreOptions, fsys env.FS, deliver func(name string, callback func()), yield func(),
	authorities ...*x509.Certificate,
) (env.ObjectStore, error) {
	s := &store{
		opts: o, backend: &directory{fsys: fsys, root: o.Dir}, deliver: deliver, yield: yield,
		stallTimeout: stallTimeout, keepAliveTimeout: keepAliveTimeout,
	}
	s.pacer.bytesPerSecond = o.UploadBytesPerSecond
	s.opts.OnDelay = func(verb env.ObjectVerb, err error) {
		if o.OnDelay != nil {
			deliver("object-store", func() { o.OnDelay(verb, err) })
		}
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	var err error
	switch {
	case o.Dir != "":
	case o.Azure != nil:
		s.backend, err = openAzure(s.opts, authorities)
	case o.GCS != nil:
		s.backend, err = openGCS(s.ctx, s.opts, authorities)
	default:
		s.backend, err = openS3(s.ctx, s.opts, authorities)
	}
	if err != nil {
		s.cancel()
		return nil, err
	}
	return s, nil
}

func (s *store) run(verb env.ObjectVerb, key string, serve func(request) error, done func(error)) {
	go func() {
		r := request{s, verb, key}
		err := serve(r)
		if err != nil {
			err = r.wrapError(err)
		}
		s.deliver("object-store", func() { done(err) })
	}()
}

// yieldingBody gives up the CPU between the reads of an upload.
type yieldingBody struct {
	body    io.ReaderAt
	yielder *yielder
}

func (y yieldingBody) ReadAt(p []byte, offset int64) (int, error) {
	y.yielder.maybeYield(len(p))
	return y.body.ReadAt(p, offset)
}

// watchedBody is the body of an upload. Each read counts as progress of the attempt, and fails once
// the attempt has been cancelled.
type watchedBody struct {
	attempt
	body io.ReaderAt
}

func (w watchedBody) ReadAt(p []byte, offset int64) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	w.progress()
	return w.body.ReadAt(p, offset)
}

func (a attempt) watch(body *io.SectionReader) *io.SectionReader {
	return io.NewSectionReader(watchedBody{a, body}, 0, body.Size())
}

// pieces cuts a body into pieces of a size; the last one may be shorter.
func pieces(body *io.SectionReader, size int64) (all []*io.SectionReader) {
	for offset := int64(0); offset < body.Size(); offset += size {
		all = append(all, io.NewSectionReader(body, offset, min(size, body.Size()-offset)))
	}
	return all
}

func (s *store) Put(key string, body *io.SectionReader, done func(error)) {
	s.put(key, body, false /* ifAbsent */, done)
}

func (s *store) PutIfAbsent(key string, body *io.SectionReader, done func(error)) {
	s.put(key, body, true /* ifAbsent */, done)
}

func (s *store) put(key string, body *io.SectionReader, ifAbsent bool, done func(error)) {
	s.run(env.ObjectPut, key, func(r request) error {
		if !s.opts.KeepsCPU {
			body = io.NewSectionReader(yieldingBody{body, &yielder{yield: s.timedYield}}, 0, body.Size())
		}
		return s.backend.put(r, body, ifAbsent)
	}, done)
}

func (s *store) ReadAt(key string, p []byte, offset int64, done func(error)) {
	d := &download{missing: p, offset: offset}
	s.run(env.ObjectGet, key, func(r request) error {
		return r.call(func(a attempt) error { return d.resume(r, a) })
	}, done)
}

func (s *store) Get(key string, maxBytes int64, done func([]byte, error)) {
	var data []byte
	var d download
	s.run(env.ObjectGet, key, func(r request) error {
		return r.call(func(a attempt) error {
			if data != nil {
				return d.resume(r, a)
			}
			body, size, err := s.backend.open(a.ctx, key, 0, -1)
			if err != nil {
				return err
			}
			defer body.Close()
			if size < 0 || size > maxBytes {
				return fmt.Errorf("%w: it has %d bytes, and the limit is %d", errTooLarge, size, maxBytes)
			}
			data = make([]byte, size)
			d.missing = data
			return d.receive(a, body)
		})
	}, func(err error) { done(data, err) })
}

// download is the part of a read that has not arrived yet. A retry requests only this part.
type download struct {
	missing []byte // the unfilled rest of the caller's buffer
	offset  int64  // the position of those bytes in the object
}

func (d *download) resume(r request, a attempt) error {
	body, size, err := r.backend.open(a.ctx, r.key, d.offset, int64(len(d.missing)))
	if err != nil {
		return err
	}
	defer body.Close()
	switch {
	case size > int64(len(d.missing)):
		return errRangeIgnored
	case size < int64(len(d.missing)):
		return env.ErrObjectShort
	}
	return d.receive(a, body)
}

// pieceBytes is how much one system call moves at most.
const pieceBytes = 256 << 10

// receive fills d.missing from body.
func (d *download) receive(a attempt, body io.Reader) error {
	a.responded()
	for len(d.missing) > 0 {
		n, err := body.Read(d.missing[:min(len(d.missing), pieceBytes)])
		d.missing, d.offset = d.missing[n:], d.offset+int64(n)
		if err != nil && len(d.missing) > 0 {
			return err
		}
		a.progress()
	}
	return nil
}

func (s *store) Delete(key string, done func(error)) {
	s.run(env.ObjectDelete, key, func(r request) error {
		if err := r.call(func(a attempt) error { return s.backend.delete(a.ctx, key) }); !errors.Is(err, env.ErrObjectMissing) {
			return err
		}
		return nil
	}, done)
}

func (s *store) List(prefix string, done func([]string, error)) {
	s.list(listing{prefix: prefix}, math.MaxInt, func(objects []env.ObjectInfo, err error) {
		var keys []string
		for _, o := range objects {
			keys = append(keys, o.Key)
		}
		done(keys, err)
	})
}

func (s *store) ListAfter(prefix, after string, limit int, done func([]env.ObjectInfo, error)) {
	s.list(listing{prefix: prefix, after: after, isRecursive: true}, limit, done)
}

func (s *store) list(l listing, limit int, done func([]env.ObjectInfo, error)) {
	var objects []env.ObjectInfo
	l.pageSize = min(limit, maxPageSize)
	s.run(env.ObjectList, l.prefix, func(r request) error {
		return r.call(func(a attempt) error {
			if len(objects) >= limit {
				return nil
			}
			return s.backend.list(a.ctx, l, func(o env.ObjectInfo) bool {
				objects, l.after = append(objects, o), o.Key
				a.responded()
				a.progress()
				return len(objects) < limit
			})
		})
	}, func(err error) { done(objects, err) })
}

func (s *store) AbortUploads(prefix string, done func(error)) {
	s.run(env.ObjectDelete, prefix, s.backend.abortUploads, done)
}

func (s *store) Close() error {
	s.cancel()
	s.backend.close()
	return nil
}

package process

import (
	"errors"
	"runtime"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/objectstore"
)

// OpenObjectStore opens an object store. Its callbacks wait while the node is frozen, and Kill
// closes the store.
func (e *Env) OpenObjectStore(o env.ObjectStoreOptions) (env.ObjectStore, error) {
	store, err := objectstore.Open(o, e.Env.FS(), e.Go, runtime.Gosched)
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dead {
		return nil, errors.Join(ErrKilled, store.Close())
	}
	e.open[store] = struct{}{}
	return store, nil
}

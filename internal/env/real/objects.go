package real

import (
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/objectstore"
)

// OpenObjectStore implements env.Env.
func (e *Env) OpenObjectStore(o env.ObjectStoreOptions) (env.ObjectStore, error) {
	return objectstore.Open(o, e.FS(), e.Go, yieldCPU, e.storeAuthorities...)
}

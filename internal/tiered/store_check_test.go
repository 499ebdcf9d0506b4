package tiered

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
)

// The Manager has no metadata topic, so a search would panic.
func TestACheckAfterASearchOnlyAsksTheStore(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{})
	node := w.NewNode("n")
	store, err := node.OpenObjectStore(env.ObjectStoreOptions{})
	if err != nil {
		t.Fatal(err)
	}
	witness := &catalog.Segment{PartitionID: new(catalog.PartitionID)}
	m := &Manager{env: node, queue: node.NewQueue("tier"), unwatchedStore: store, layout: objects.Local{}}
	m.health = &storeHealth{m: m, failing: map[Operation]*outage{}}
	m.proven = provenWitnesses{[]*catalog.Segment{witness}, time.Minute}
	w.Bucket().Objects[m.layout.Keys(witness)[0]] = []byte("records")
	isDone := false
	node.Do("check", func() { m.checkStore(func(err error) { isDone = err == nil }) })
	w.RunFor(10 * time.Second)
	if gets := w.Counted("object get"); !isDone || gets != 1 {
		t.Errorf("the check has succeeded: %t, after %d requests", isDone, gets)
	}
}

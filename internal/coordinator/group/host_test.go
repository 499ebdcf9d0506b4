package group

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/sharegroup"
	"github.com/ottla-io/ottla/internal/coordinator/group/streams"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// testHost is the metadata of a world. The parts of Host that need a broker are tested with one, in
// test/requests and internal/coordinator.
type testHost struct {
	Host
	w *world
}

var defaultSettings = sync.OnceValue(func() *config.Node {
	n, err := config.Load("test", []byte("process.roles=broker\nnode.id=1\ncontroller.listener.names=C\ncontroller.quorum.bootstrap.servers=localhost:1\n"))
	if err != nil {
		panic(err)
	}
	return n
})

func (testHost) AwaitDeadLetters(_ share.Key, done func(error)) { done(nil) }

func (h testHost) TopicByName(name string) (Topic, bool) {
	h.w.topicLookups.Add(1)
	return h.w.topics.TopicByName(name)
}

func (h testHost) TopicByID(id uuid.UUID) (Topic, bool)          { return h.w.topics.TopicByID(id) }
func (h testHost) TopicNames() iter.Seq[string]                  { return maps.Keys(h.w.topics) }
func (h testHost) TopicsVersion() int64                          { return int64(len(h.w.topics)) }
func (h testHost) FeatureLevel(string) int16                     { return 1 }
func (h testHost) MayDescribe(_ *rpc.Context, topic string) bool { return topic != "secret" }

func (h testHost) IsCopy(uuid.UUID) bool { return false }

func (h testHost) WhenMetadataIsCurrent(_ time.Duration, done func()) { done() }

func (h testHost) EndOffset(_ string, _ int32, done func(int64, error)) { done(0, nil) }

func (h testHost) Setting(_ string, s membership.Setting) string {
	value, _ := defaultSettings().Lookup(s.Broker)
	return cmp.Or(h.w.settings[s.Broker], value)
}

func dumpAssigned(a *serverAssignedGroup) string {
	switch g := a.protocolGroup.(type) {
	case *consumer.Group:
		return dumpEpochs(&g.Group)
	case *sharegroup.Group:
		return dumpEpochs(&g.Group)
	default:
		return dumpEpochs(&g.(*streams.Group).Group)
	}
}

func dumpEpochs[M any](g *membership.Group[M]) string {
	return fmt.Sprintf(" epoch=%d target=%d members=%d\n", g.Epoch, g.TargetEpoch, len(g.Members))
}

package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	statusTimeout     = 10 * time.Second
	copyGroupsTimeout = time.Minute
)

// peerKey identifies a connection to another broker. Each operation has its own, because responses come
// in order and a copy of groups waits for statuses. A raise of offsets must not wait behind a copy from a dead source.
type peerKey struct {
	broker  int32
	op      protocol.MirrorOp
	isRaise bool
}

// askBroker sends a query to a broker, which may be this one.
func askBroker[T any](tk *task.Task, s *Service, id int32, op protocol.MirrorOp, q mirrorapi.Query, timeout time.Duration) (T, error) {
	result, err := mirrorapi.Result[T](task.Receive(tk, "peer response", func(done func(protocol.Response, error)) {
		if id == s.Config.NodeID {
			s.Handle(&rpc.Context{}, mirrorapi.Request(op, q), func(resp *protocol.MirrorResponse) { done(resp, nil) })
			return
		}
		s.peer(peerKey{id, op, q.Starts != nil}).Send(mirrorapi.Request(op, q), 0, timeout, done)
	}))
	if err != nil {
		err = fmt.Errorf("broker %d: %w", id, err)
	}
	return result, err
}

func (s *Service) peer(key peerKey) *rpc.Client {
	if s.peers[key] == nil {
		s.peers[key] = s.PeerDialer.NewClient(s.Env, rpc.Peer{
			Name: fmt.Sprint("broker ", key.broker), ClientID: fmt.Sprint(s.Config.NodeID, "-mirror"),
			Address: func() string { return s.peerAddress(key.broker) },
		})
	}
	return s.peers[key]
}

func (s *Service) peerAddress(id int32) string {
	return s.unapplied.latest().Cluster.BrokerAddress(id, s.Config.InterBrokerListener)
}

func (s *Service) closePeers() {
	for _, key := range slices.SortedFunc(maps.Keys(s.peers), func(a, b peerKey) int {
		return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) // any fixed order keeps the simulator deterministic
	}) {
		s.peers[key].Close()
	}
}

// unfencedBrokers are the only ones that can lead a partition or coordinate a group. Any other has to
// apply later metadata before it does.
func (s *Service) unfencedBrokers() []*image.Broker {
	return slices.DeleteFunc(slices.Collect(s.img.Cluster.Brokers()), func(b *image.Broker) bool { return b.Fenced })
}

// clusterStatus is the status of a mirror on all unfenced brokers.
type clusterStatus struct {
	partitions map[source.Partition]*mirrorapi.Partition
	problems   []string
	committing bool
	// offsetsAgeMs is the age of the oldest copy of group offsets.
	offsetsAgeMs int64
	err          error // of a broker that has not responded
}

// gather asks the brokers for their statuses, as of this broker's metadata or later.
func (s *Service) gather(tk *task.Task, mirror string, topics []string) clusterStatus {
	return s.gatherWith(tk, mirrorapi.Query{Mirror: mirror, Topics: topics})
}

func (s *Service) gatherWith(tk *task.Task, q mirrorapi.Query) clusterStatus {
	all := clusterStatus{partitions: map[source.Partition]*mirrorapi.Partition{}}
	brokers := s.unfencedBrokers()
	q.Offset = s.img.Provenance.Offset
	all.err = task.Parallel(tk, len(brokers), len(brokers), func(tk *task.Task, i int) error {
		status, err := askBroker[mirrorapi.Status](tk, s, brokers[i].ID, protocol.MirrorStatus, q, statusTimeout)
		all.add(status)
		return err
	})
	slices.Sort(all.problems)
	all.problems = slices.Compact(all.problems)
	return all
}

// add includes one broker's status. Of two brokers that report a partition, the later leader counts.
func (c *clusterStatus) add(status mirrorapi.Status) {
	for i := range status.Partitions {
		p := &status.Partitions[i]
		name := source.Partition{Topic: p.Topic, Index: p.Partition}
		if other := c.partitions[name]; other == nil || other.LeaderEpoch < p.LeaderEpoch {
			c.partitions[name] = p
		}
	}
	c.problems = append(c.problems, status.Problems...)
	c.committing = c.committing || status.Committing
	c.offsetsAgeMs = max(c.offsetsAgeMs, status.OffsetsAgeMs)
}

// of returns the status of each partition of a topic.
func (c clusterStatus) of(t *topic) []mirrorapi.Partition {
	all := make([]mirrorapi.Partition, len(t.local.Partitions))
	for i := range all {
		all[i] = mirrorapi.Partition{
			Topic: t.name, Partition: int32(i), State: mirrorapi.Offline, Cause: "no leader has reported", Leader: -1, LeaderEpoch: -1,
			Start: -1, HighWatermark: -1, End: -1, SourceEnd: -1, Lag: -1, LagMs: -1, IdleMs: -1, LastProducer: -1, SourceEpoch: -1,
		}
		if p := c.partitions[source.Partition{Topic: t.name, Index: int32(i)}]; p != nil {
			all[i] = *p
		}
	}
	return all
}

// write changes topics of a mirror whose definition is still def.
func (m *mirror) write(tk *task.Task, def mirrorledger.Definition, topics []mirrorledger.TopicChange) error {
	return m.s.write(tk, mirrorledger.Change{Mirror: m.name, Before: def.Text(), After: def.Text(), Topics: topics})
}

// storeEntry writes the entry of a partition's topic for the fetch path, which is no procedure. done also follows a failure.
func (p *partition) storeEntry(entry mirrorledger.Topic, done func()) {
	p.m.s.tasks.Go(func(tk *task.Task) {
		_ = p.m.write(tk, p.m.def, []mirrorledger.TopicChange{{Name: p.name.Topic, Before: p.topic.text, After: &entry}}) // the caller tries again
		done()
	})
}

// write sends a change to the controller, and returns once this broker has applied it.
func (s *Service) write(tk *task.Task, change mirrorledger.Change) error {
	written, err := mirrorapi.Result[mirrorledger.Written](task.Receive(tk, "mirror written", func(done func(protocol.Response, error)) {
		s.Controller.Send(nil, mirrorapi.Request(protocol.MirrorWrite, change), 0, done)
	}))
	switch {
	case err == nil:
		s.controllerReplicas = written.DefaultReplicas
		return s.awaitApplied(tk, written.Offset)
	case errors.As(err, new(*mirrorapi.Error)):
		return err
	}
	return mirrorapi.Errorf(kerr.RequestTimedOut, "%v; check the controllers, which must run a release with mirroring", err)
}

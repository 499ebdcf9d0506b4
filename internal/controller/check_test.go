package controller

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/timeline"
	"github.com/ottla-io/ottla/internal/uuid"
)

// history remembers committed epochs and topic ids, to check that epochs never decrease and that a
// deleted topic's id never returns (I7).
type history struct {
	epochs        map[partitionKey]partitionEpochs
	brokerEpochs  map[int32]int64
	seenTopics    map[uuid.UUID]bool
	deletedTopics map[uuid.UUID]bool
}

type partitionKey struct {
	topicID uuid.UUID
	id      int32
}

type partitionEpochs struct{ leader, partition int32 }

func newHistory() *history {
	return &history{map[partitionKey]partitionEpochs{}, map[int32]int64{}, map[uuid.UUID]bool{}, map[uuid.UUID]bool{}}
}

// check verifies I7 for every partition, and the managers' indexes. It remembers the state only if
// committed is set, because uncommitted state may be reverted.
func (h *history) check(t testing.TB, s *state, committed bool) {
	t.Helper()
	errs := []error{s.checkIndexes()}
	current := map[uuid.UUID]bool{}
	for id, topic := range s.replication.Topics() {
		current[id] = true
		if h.deletedTopics[id] {
			errs = append(errs, fmt.Errorf("topic id %s came back", id))
		}
		errs = append(errs, h.checkTopic(s, topic, committed)...)
	}
	for id, b := range s.cluster.Brokers() {
		if b.Epoch < h.brokerEpochs[id] {
			errs = append(errs, fmt.Errorf("broker %d: epoch went back from %d to %d", id, h.brokerEpochs[id], b.Epoch))
		}
		if committed {
			h.brokerEpochs[id] = b.Epoch
		}
	}
	if committed {
		for id := range h.seenTopics {
			if !current[id] {
				h.deletedTopics[id] = true
			}
		}
		maps.Copy(h.seenTopics, current)
	}
	if err := errors.Join(errs...); err != nil {
		t.Fatalf("invariants:\n%v", err)
	}
}

func (h *history) checkTopic(s *state, topic *replication.Topic, committed bool) (errs []error) {
	next := int32(0)
	for id, p := range topic.Partitions() {
		if id != next {
			errs = append(errs, fmt.Errorf("%s: partition ids have a gap at %d", topic.Name, next))
		}
		next++
		if err := checkPartition(s, p); err != nil {
			errs = append(errs, fmt.Errorf("%s-%d: %w", topic.Name, id, err))
		}
		key, epochs := partitionKey{topic.ID, id}, partitionEpochs{p.LeaderEpoch, p.PartitionEpoch}
		if old, ok := h.epochs[key]; ok && (epochs.leader < old.leader || epochs.partition < old.partition) {
			errs = append(errs, fmt.Errorf("%s-%d: epochs went back from %+v to %+v", topic.Name, id, old, epochs))
		}
		if committed {
			h.epochs[key] = epochs
		}
	}
	return errs
}

func checkPartition(s *state, p *registration.Partition) error {
	leader := s.cluster.Broker(p.Leader)
	switch {
	case !registration.ValidISR(p.Replicas, p.ISR):
		return fmt.Errorf("ISR %v is not a subset of the replicas %v", p.ISR, p.Replicas)
	case !registration.ValidISR(p.Replicas, p.ELR):
		return fmt.Errorf("ELR %v is not a subset of the replicas %v", p.ELR, p.Replicas)
	case registration.HasDuplicates(slices.Concat(p.ISR, p.ELR)):
		return fmt.Errorf("ISR %v and ELR %v overlap", p.ISR, p.ELR)
	case registration.HasDuplicates(p.Replicas):
		return fmt.Errorf("replicas %v have a duplicate", p.Replicas)
	case len(p.Directories) != len(p.Replicas):
		return fmt.Errorf("%d directories for %d replicas", len(p.Directories), len(p.Replicas))
	case p.HasLeader() && !slices.Contains(p.ISR, p.Leader):
		return fmt.Errorf("leader %d is not in ISR %v", p.Leader, p.ISR)
	case len(p.ISR) == 0 && !s.features.ELREnabled():
		return errors.New("the ISR is empty although ELR is disabled")
	case leader != nil && leader.Fenced && !leader.InControlledShutdown:
		return fmt.Errorf("leader %d is fenced", p.Leader)
	}
	return nil
}

func (s *state) checkIndexes() error {
	return errors.Join(s.replication.CheckIndexes(), s.cluster.CheckIndexes(), s.acls.CheckIndexes())
}

// dump prints the whole state in a fixed order, so that equal states have equal dumps (I6).
func (s *state) dump() string { return s.dumpAfterSnapshot(-1) }

// dumpAfterSnapshot is dump for a comparison with a state that was loaded from a snapshot. A
// snapshot gives every registration its own last offset, so earlier offsets are raised to that.
func (s *state) dumpAfterSnapshot(lastOffset int64) string {
	var b strings.Builder
	levels := s.features.Finalized()
	for _, name := range sortedKeys(levels) {
		fmt.Fprintf(&b, "feature %s %d\n", name, levels[name])
	}
	for id, broker := range s.cluster.Brokers() {
		offset, _ := s.cluster.RegistrationOffset(id)
		fields, rack := *broker, "null"
		if broker.Rack != nil {
			fields.Rack, rack = nil, *broker.Rack // a pointer would print as an address
		}
		// A snapshot sorts the features.
		fields.Features = slices.SortedFunc(slices.Values(broker.Features),
			func(a, b metadata.RegisterBrokerRecordBrokerFeature) int {
				return strings.Compare(a.Name, b.Name)
			})
		fmt.Fprintf(&b, "broker %d at %d: %+v rack=%s\n", id, max(offset, lastOffset), fields, rack)
	}
	for id, controller := range s.cluster.ControllersAt(timeline.Latest) {
		fmt.Fprintf(&b, "controller %d: %+v\n", id, *controller)
	}
	for id, topic := range s.replication.Topics() {
		fmt.Fprintf(&b, "topic %s %s\n", topic.Name, id)
		for id, p := range topic.Partitions() {
			fmt.Fprintf(&b, "  %d: %s\n", id, p)
		}
	}
	for resource, settings := range s.configs.All() {
		for _, key := range sortedKeys(settings) {
			fmt.Fprintf(&b, "config %s: %s=%s\n", resource, key, settings[key])
		}
	}
	fmt.Fprintf(&b, "producer ids from %d\n", s.producerIDs.Next())
	for id, r := range s.acls.All() {
		fmt.Fprintf(&b, "acl %s %+v\n", id, *r)
	}
	for _, r := range s.scram.All() {
		fmt.Fprintf(&b, "scram %+v\n", *r)
	}
	for id, r := range s.tokens.All() {
		fmt.Fprintf(&b, "token %s %+v\n", id, *r)
	}
	for key, value := range s.quotas.All() {
		fmt.Fprintf(&b, "quota %v %g\n", key, value)
	}
	fmt.Fprintf(&b, "transaction %d\n", s.transactionStart.Get())
	fmt.Fprintf(&b, "index errors: %v\n", s.checkIndexes())
	return b.String()
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

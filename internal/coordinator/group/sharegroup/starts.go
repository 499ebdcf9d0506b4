package sharegroup

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// atEnd is the start offset of a partition whose leader has not told its end offset yet.
const atEnd = -2

var offsetReset = membership.Setting{Group: "share.auto.offset.reset"}

// chooseStarts returns a record that gives a start offset to each partition of the topics that has none, or no record.
//
// The record shares a batch with each change of the subscriptions. So if the members already subscribe to
// a partition that the inventory lacks, that partition is younger than the subscription. A new
// coordinator can tell that from the log.
func (g *Group) chooseStarts(topics []string) []coordinator.Record {
	var added assignment
	starts := make(map[membership.Unit]int64)
	isInUse := ofSameTopics(g.initialized)
	for _, name := range topics {
		topic, _ := g.Cluster.TopicByName(name)
		for _, e := range topic.Units().Without(g.initialized) {
			if _, isChosen := g.starts[e.Unit]; isChosen {
				continue
			}
			added = append(added, e)
			starts[e.Unit] = 0
			if !isInUse(e.Unit) { // else the partition was added to a topic that the group reads
				starts[e.Unit] = g.firstStart(topic, g.SubscribedTo(name) && !g.initializing.Has(e.Unit))
			}
		}
	}
	if len(added) == 0 {
		return nil
	}
	maps.Copy(starts, g.starts)
	next := g.beginning(added.Sorted())
	next.starts = starts
	return []coordinator.Record{g.inventoryRecord(next)}
}

// firstStart returns where the group starts in a topic that it has not read before.
func (g *Group) firstStart(topic membership.Topic, isYoungerThanSubscription bool) int64 {
	switch {
	case g.leavesStartToLeaders():
		return share.NoOffset
	case isYoungerThanSubscription && g.host.IsCopy(topic.ID): // its records can be older than the topic
		return share.NoOffset
	case isYoungerThanSubscription && g.Cluster.Setting(g.ID, offsetReset) == "":
		return 0
	}
	return atEnd
}

// leavesStartToLeaders reports whether the group starts before the end, at an offset that each leader finds at the first fetch.
func (g *Group) leavesStartToLeaders() bool {
	strategy := g.Cluster.Setting(g.ID, offsetReset)
	return strategy != "" && !strings.EqualFold(strategy, "latest")
}

// skipsRecords reports whether a partition's start is the end offset of a log that had records.
func (g *Group) skipsRecords(e membership.Entry) bool { return g.starts[e.Unit] > 0 }

// whenSettingIsKnown calls done on the shard's queue once this broker has the controller's metadata. An application may have set
// share.auto.offset.reset through another broker a moment before it subscribed. If the controller does not tell, done
// runs after four fifths of the heartbeat interval, normally before a new member's second heartbeat.
func (g *Group) whenSettingIsKnown(done func()) {
	interval := duration.Millis(g.Number(kind.HeartbeatInterval))
	g.awaitsSetting = true
	g.host.WhenMetadataIsCurrent(interval-interval/5, func() {
		g.Shard.Post("metadata is current", func() {
			g.awaitsSetting = false
			done()
		})
	})
}

// finalStarts returns the partitions' start offsets, without the end offsets that the group's setting has overruled.
func (g *Group) finalStarts(units assignment) map[membership.Unit]int64 {
	starts := make(map[membership.Unit]int64, len(units))
	for _, e := range units {
		starts[e.Unit] = g.starts[e.Unit]
		if g.skipsRecords(e) && g.leavesStartToLeaders() {
			starts[e.Unit] = share.NoOffset
		}
	}
	return starts
}

// unready returns the partitions that wait for their state: those with a start offset, and the subscribed ones
// that still need their end offset.
func (g *Group) unready() (chosen, open assignment) {
	for _, e := range g.initializing {
		start, isChosen := g.starts[e.Unit]
		topic, exists := g.Cluster.TopicByID(membership.TopicID(e.Key))
		switch {
		case !isChosen || !exists:
		case start != atEnd: // also if the members have left, because only an offset with state is described
			chosen = append(chosen, e)
		case g.SubscribedTo(topic.Name):
			open = append(open, e)
		}
	}
	return chosen, open
}

// StateName is Stable only if the group will get every record that is written from now on.
func (g *Group) StateName() string {
	if _, open := g.unready(); len(open) > 0 {
		return "Assigning"
	}
	return g.Group.StateName()
}

// startsTag is the number of a private tagged field of an initializing topic, which Kafka skips. It has an
// INT32 partition and an INT64 start offset for each partition whose start is chosen.
const (
	startsTag       = 20328
	startEntryBytes = 4 + 8
)

func encodeStarts(t statePartitions, starts map[membership.Unit]int64) []wire.Tag {
	var data []byte
	for _, p := range t.Partitions {
		if start, ok := starts[membership.Unit{Key: membership.TopicKey(t.TopicId), Partition: p}]; ok {
			data = binary.BigEndian.AppendUint32(data, uint32(p))
			data = binary.BigEndian.AppendUint64(data, uint64(start))
		}
	}
	if data == nil {
		return nil
	}
	return []wire.Tag{{Number: startsTag, Value: data}}
}

func decodeStarts(topics []statePartitions) map[membership.Unit]int64 {
	starts := make(map[membership.Unit]int64)
	for _, t := range topics {
		for entry := range slices.Chunk(wire.TagValue(t.UnknownTags, startsTag), startEntryBytes) {
			if len(entry) == startEntryBytes {
				u := membership.Unit{Key: membership.TopicKey(t.TopicId), Partition: int32(binary.BigEndian.Uint32(entry))}
				starts[u] = int64(binary.BigEndian.Uint64(entry[4:]))
			}
		}
	}
	return starts
}

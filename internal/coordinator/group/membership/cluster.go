package membership

import (
	"encoding/binary"
	"hash/fnv"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/uuid"
)

// Topic is a topic of the cluster.
type Topic struct {
	Name       string
	ID         uuid.UUID
	Partitions int32
}

// Setting names a group config and the broker setting that is its default. Either may be empty.
type Setting struct{ Group, Broker string }

// Cluster gives access to the broker's newest metadata. Any goroutine may call it.
type Cluster interface {
	TopicByName(name string) (Topic, bool)
	TopicByID(id uuid.UUID) (Topic, bool)
	// TopicNames lists all topics, in any order.
	TopicNames() iter.Seq[string]
	// TopicsVersion is the metadata offset at which a topic was last created, deleted or extended.
	TopicsVersion() int64
	// Setting is the value that is in effect for a group.
	Setting(groupID string, s Setting) string
}

// Number is the value of a numeric setting. Settings are validated before they are stored.
func Number(c Cluster, groupID string, s Setting) int64 {
	n, _ := strconv.ParseInt(c.Setting(groupID, s), 10, 64)
	return n
}

// List is the value of a setting that is a list.
func List(c Cluster, groupID string, s Setting) []string {
	return strings.FieldsFunc(c.Setting(groupID, s), func(r rune) bool { return r == ',' || r == ' ' })
}

// TopicsHash changes when one of the named topics is created, deleted or extended; it is 0 if none
// exists. Kafka's function differs, which costs a group one epoch when its coordinator moves between
// the two.
func TopicsHash(c Cluster, names iter.Seq[string]) (sum int64) {
	h := fnv.New64a()
	for name := range names {
		if t, ok := c.TopicByName(name); ok {
			h.Reset()
			h.Write(append(binary.BigEndian.AppendUint32(nil, uint32(t.Partitions)), t.ID[:]...))
			sum += int64(h.Sum64())
		}
	}
	return sum
}

// Counts holds the number of members that subscribe to each topic, pattern or assignor.
type Counts map[string]int

// Add counts names n times more.
func (c Counts) Add(n int, names ...string) {
	for _, name := range names {
		c[name] += n
		if c[name] == 0 {
			delete(c, name)
		}
	}
}

// Client is the sender of a request.
type Client struct {
	ID, Host    string
	MayDescribe func(topic string) bool
}

// Units lists all partitions of the topic.
func (t Topic) Units() Assignment {
	a, key := make(Assignment, t.Partitions), TopicKey(t.ID)
	for i := range a {
		a[i].Key, a[i].Partition = key, int32(i)
	}
	return a
}

// OfTopics matches the partitions of the topics in any of some sorted lists.
func OfTopics(c Cluster, lists ...[]string) func(Unit) bool {
	key, matches := "", false // of the last call: units come sorted
	return func(u Unit) bool {
		if u.Key != key {
			t, exists := c.TopicByID(TopicID(u.Key))
			named := slices.ContainsFunc(lists, func(names []string) bool {
				_, found := slices.BinarySearch(names, t.Name)
				return found
			})
			key, matches = u.Key, exists && named
		}
		return matches
	}
}

// ByTopic yields the partitions of each topic that exists.
func (a Assignment) ByTopic(c Cluster) iter.Seq2[Topic, []int32] {
	return func(yield func(Topic, []int32) bool) {
		for _, r := range a.Runs(Active) {
			if t, ok := c.TopicByID(TopicID(r.Key)); ok && !yield(t, r.Partitions) {
				return
			}
		}
	}
}

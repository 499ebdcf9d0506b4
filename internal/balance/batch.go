package balance

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// Limits bounds a batch. A limit of 0 is no limit.
type Limits struct {
	// Moves bounds the partitions in the batch, with those that copy nothing.
	Moves int
	// BrokerCopies and BrokerBytes bound what one broker receives, and what one leader sends. A log
	// that is larger than BrokerBytes travels alone.
	BrokerCopies int
	BrokerBytes  int64
	// MaxFill is that of the plan. Until the old replicas are deleted, a batch may take half of the
	// space above it, or half of the free space of a volume that is fuller already.
	MaxFill float64
}

// NextBatch splits moves, in order, into those that can run together now and the rest. brokers is
// the present state, and each broker's Dirs are in the order that the plan saw. A move waits if a
// target is unhealthy, draining, cordoned, offline or short of space, so the batch can be empty.
func NextBatch(brokers []Broker, moves []Move, l Limits) (batch, rest []Move) {
	m := newModel(&Cluster{Brokers: brokers}, Options{MaxFill: l.MaxFill})
	free := make([]int64, len(m.volumes))
	for i, v := range m.volumes {
		free[i] = v.capacity - v.used - (v.capacity-max(v.limit, v.used))/2
	}
	type traffic struct {
		copies int
		bytes  int64
	}
	in, out := map[int32]traffic{}, map[int32]traffic{}
	admits := func(t traffic, copies int, bytes int64) bool {
		return t.copies == 0 ||
			(l.BrokerCopies == 0 || t.copies+copies <= l.BrokerCopies) && (l.BrokerBytes == 0 || t.bytes+bytes <= l.BrokerBytes)
	}
	for _, move := range moves {
		added := move.Added()
		targets, sent := append(added, move.Relocated()...), int64(len(added))*move.Size
		ok := (l.Moves == 0 || len(batch) < l.Moves) && (len(added) == 0 || admits(out[move.Leader], len(added), sent))
		var taken []int32 // volumes
		for _, r := range targets {
			b, known := m.byID[r.Broker]
			if ok = ok && known && m.brokers[b].member && admits(in[r.Broker], 1, move.Size); !ok {
				break
			}
			if d := m.slotOf(r).dir; d != UnknownDir {
				v := m.dirs[d].volume
				free[v], taken = free[v]-move.Size, append(taken, v)
				ok = m.dirs[d].open() && (m.volumes[v].capacity == 0 || free[v] >= 0)
			}
		}
		if !ok {
			for _, v := range taken {
				free[v] += move.Size
			}
			rest = append(rest, move)
			continue
		}
		for _, r := range targets {
			in[r.Broker] = traffic{in[r.Broker].copies + 1, in[r.Broker].bytes + move.Size}
		}
		out[move.Leader] = traffic{out[move.Leader].copies + len(added), out[move.Leader].bytes + sent}
		batch = append(batch, move)
	}
	return batch, rest
}

// The settings that throttle copies. The rates are settings of a broker, the lists of a topic.
const (
	LeaderRate       = "leader.replication.throttled.rate"
	FollowerRate     = "follower.replication.throttled.rate"
	DirRate          = "replica.alter.log.dirs.io.max.bytes.per.second"
	LeaderReplicas   = "leader.replication.throttled.replicas"
	FollowerReplicas = "follower.replication.throttled.replicas"
)

// Throttles names what must be throttled for a batch. All its lists are sorted.
type Throttles struct {
	Brokers    []int32 // need LeaderRate and FollowerRate
	DirBrokers []int32 // need DirRate
	Topics     []TopicThrottle
}

// TopicThrottle has the entries, each "partition:broker", that a topic's lists need.
type TopicThrottle struct {
	Topic     string
	Leaders   []string // for LeaderReplicas: every present replica, since any may come to lead
	Followers []string // for FollowerReplicas: the new replicas
}

// ThrottlesFor returns what must be throttled while batch runs.
func ThrottlesFor(batch []Move) (t Throttles) {
	batch = slices.Clone(batch)
	slices.SortFunc(batch, func(a, b Move) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, move := range batch {
		t.DirBrokers = append(t.DirBrokers, Brokers(move.Relocated())...)
		added := move.Added()
		if len(added) == 0 {
			continue
		}
		if n := len(t.Topics); n == 0 || t.Topics[n-1].Topic != move.Topic {
			t.Topics = append(t.Topics, TopicThrottle{Topic: move.Topic})
		}
		entries := func(list []string, replicas []Replica) []string {
			for _, id := range slices.Sorted(slices.Values(Brokers(replicas))) {
				list = append(list, strconv.Itoa(int(move.Partition))+":"+strconv.Itoa(int(id)))
				t.Brokers = append(t.Brokers, id)
			}
			return list
		}
		topic := &t.Topics[len(t.Topics)-1]
		topic.Leaders, topic.Followers = entries(topic.Leaders, move.From), entries(topic.Followers, added)
	}
	slices.Sort(t.Brokers)
	slices.Sort(t.DirBrokers)
	t.Brokers, t.DirBrokers = slices.Compact(t.Brokers), slices.Compact(t.DirBrokers)
	return t
}

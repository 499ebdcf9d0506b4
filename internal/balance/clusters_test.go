package balance

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/ottla-io/ottla/internal/controller/placement"
)

const (
	mb = 1 << 20
	gb = 1 << 30
)

// skews draw the size of a partition relative to its topic.
var skews = []struct {
	name string
	draw func(r *rand.Rand) float64
}{
	{"equal", func(*rand.Rand) float64 { return 1 }},
	{"uniform", func(r *rand.Rand) float64 { return 2 * r.Float64() }},
	{"lognormal", func(r *rand.Rand) float64 { return math.Exp(r.NormFloat64()) }},
	{"pareto", func(r *rand.Rand) float64 { return min(50, math.Pow(1-r.Float64(), -1/1.2)) }},
}

// newBrokers returns brokers 1 to n with one directory each, of the given racks.
func newBrokers(capacity int64, racks ...string) (brokers []Broker) {
	for i, rack := range racks {
		brokers = append(brokers, Broker{ID: int32(i + 1), Rack: rack, Dirs: []Dir{{Path: "/data", Capacity: capacity}}})
	}
	return brokers
}

// striped places a topic as the controller and `reassign-partitions --generate` do.
func striped(r *rand.Rand, brokers []Broker, partitions, factor int) [][]int32 {
	racks := map[int32]*string{}
	for _, b := range brokers {
		racks[b.ID] = &b.Rack
	}
	lists, err := placement.Assign(racks, partitions, factor, r.IntN)
	if err != nil {
		panic(err)
	}
	return lists
}

// addTopic adds partitions with the given replicas in their brokers' first directories.
func (c *Cluster) addTopic(lists [][]int32, size func() int64) *Topic {
	t := Topic{Name: fmt.Sprint("t", len(c.Topics))}
	for i, ids := range lists {
		p := Partition{Index: int32(i), Leader: ids[0], Size: size(), Replicas: make([]Replica, len(ids))}
		for j, id := range ids {
			p.Replicas[j].Broker = id
		}
		t.Partitions = append(t.Partitions, p)
	}
	c.Topics = append(c.Topics, t)
	return &c.Topics[len(c.Topics)-1]
}

func sized(bytes int64) func() int64 { return func() int64 { return bytes } }

func (c *Cluster) broker(id int32) *Broker {
	if i := slices.IndexFunc(c.Brokers, func(b Broker) bool { return b.ID == id }); i >= 0 {
		return &c.Brokers[i]
	}
	return &Broker{ID: id, Health: Down}
}

// dir returns nil for a replica whose directory is unknown.
func (c *Cluster) dir(r Replica) *Dir {
	switch dirs := c.broker(r.Broker).Dirs; {
	case r.Dir != UnknownDir && len(dirs) > 0:
		return &dirs[r.Dir]
	case len(dirs) == 1:
		return &dirs[0]
	}
	return nil
}

// use adds bytes to the volume of a replica.
func (c *Cluster) use(r Replica, bytes int64) {
	d := c.dir(r)
	switch {
	case d == nil || d.Offline || c.broker(r.Broker).Health == Down:
	case d.Volume == "":
		d.Used += bytes
	default:
		for _, b := range c.Brokers {
			for i := range b.Dirs {
				if b.Dirs[i].Volume == d.Volume {
					b.Dirs[i].Used += bytes
				}
			}
		}
	}
}

// measure adds the logs to Used.
func (c *Cluster) measure() *Cluster {
	for _, t := range c.Topics {
		for _, p := range t.Partitions {
			for _, r := range p.Replicas {
				c.use(r, max(p.Size, 0))
			}
		}
	}
	return c
}

func (c *Cluster) clone() *Cluster {
	d := &Cluster{slices.Clone(c.Brokers), slices.Clone(c.Topics)}
	for i := range d.Brokers {
		d.Brokers[i].Dirs = slices.Clone(d.Brokers[i].Dirs)
	}
	for i := range d.Topics {
		t := &d.Topics[i]
		t.Partitions = slices.Clone(t.Partitions)
		for j := range t.Partitions {
			t.Partitions[j].Replicas = slices.Clone(t.Partitions[j].Replicas)
		}
	}
	return d
}

func (c *Cluster) topic(name string) *Topic {
	return &c.Topics[slices.IndexFunc(c.Topics, func(t Topic) bool { return t.Name == name })]
}

// after returns the cluster that results from the moves.
func (c *Cluster) after(moves []Move) *Cluster {
	c = c.clone()
	for _, m := range moves {
		p := &c.topic(m.Topic).Partitions[m.Partition]
		for _, r := range m.From {
			c.use(r, -m.Size)
		}
		for _, r := range m.To {
			c.use(r, m.Size)
		}
		p.Replicas = slices.Clone(m.To)
		if m.Elect || find(m.To, p.Leader) < 0 {
			i := slices.IndexFunc(m.To, func(r Replica) bool { return !r.OutOfSync })
			p.Leader = m.To[max(i, 0)].Broker
		}
	}
	return c
}

// anyCluster draws a cluster with everything that the input can express.
func anyCluster(r *rand.Rand) *Cluster {
	c := &Cluster{}
	sometimes := func(n int) bool { return r.IntN(n) == 0 }
	racks, jbod, faults := 1+r.IntN(4), sometimes(3), sometimes(2)
	for id := range int32(2 + r.IntN(10)) {
		b := Broker{ID: id + 1, Rack: fmt.Sprint("r", min(r.IntN(racks), r.IntN(racks+1))), Dirs: make([]Dir, 1)}
		if jbod {
			b.Dirs = make([]Dir, 1+r.IntN(3))
		}
		c.Brokers = append(c.Brokers, b)
	}
	old, skew, total := c.Brokers[:len(c.Brokers)-r.IntN(len(c.Brokers)/2+1)], skews[r.IntN(len(skews))], int64(1)
	for range 1 + r.IntN(12) {
		factor, scale := min(len(old), 1+r.IntN(4)), 100*mb*math.Exp(r.NormFloat64())*number(!sometimes(6))
		lists := striped(r, old, 1+r.IntN(24), factor)
		if sometimes(4) { // regardless of racks
			for _, ids := range lists {
				for i, at := range r.Perm(factor + r.IntN(len(old)-factor+1))[:factor] {
					ids[i] = old[at].ID
				}
			}
		}
		t := c.addTopic(lists, func() int64 { return int64(scale * skew.draw(r)) })
		if t.MinISR = 1 + r.IntN(2); sometimes(12) {
			t.Factor = 1 + r.IntN(4)
		}
		for i := range t.Partitions {
			p := &t.Partitions[i]
			total += p.Size * int64(factor)
			for j := range p.Replicas {
				p.Replicas[j].Dir = int16(r.IntN(len(c.broker(p.Replicas[j].Broker).Dirs)))
			}
			if sometimes(10) {
				p.Leader = p.Replicas[factor-1].Broker
			}
		}
	}
	room, uneven, shared := []float64{1.1, 1.5, 3, 20}[r.IntN(4)], sometimes(3), sometimes(8)
	for _, b := range c.Brokers {
		for i := range b.Dirs {
			d := &b.Dirs[i]
			d.Path, d.Capacity = fmt.Sprint("/d", i), int64(room*float64(total)/float64(len(old)*len(b.Dirs)))+mb
			if uneven {
				d.Capacity *= int64(1 + r.IntN(3))
				d.Used = d.Capacity / 10 * int64(r.IntN(5))
			}
			if shared && b.ID%2 == 0 {
				d.Volume, d.Capacity, d.Used = "shared", int64(room*float64(total))+mb, 0
			}
		}
	}
	c.measure()
	if faults {
		c.breakThings(r)
	}
	return c
}

func (c *Cluster) breakThings(r *rand.Rand) {
	sometimes := func(n int) bool { return r.IntN(n) == 0 }
	for i := range c.Brokers {
		b := &c.Brokers[i]
		if b.Drain = sometimes(7); sometimes(7) {
			b.Health = Health(1 + r.IntN(2))
		}
		for j := range b.Dirs {
			b.Dirs[j].Cordoned, b.Dirs[j].Offline = sometimes(10), sometimes(20)
			if sometimes(20) && b.Dirs[j].Volume == "" {
				b.Dirs[j].Capacity, b.Dirs[j].Used = 0, 0
			}
		}
		if b.Health == Down && sometimes(2) {
			b.Dirs = nil
		}
		b.Unlistable = !slices.ContainsFunc(b.Dirs, func(d Dir) bool { return !d.Cordoned }) && b.ID%3 > 0
	}
	for _, t := range c.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if p.Pinned = sometimes(30); sometimes(20) {
				p.Size = UnknownSize
			}
			p.Leader = NoLeader
			for j := range slices.Backward(p.Replicas) {
				replica := &p.Replicas[j]
				d := c.dir(*replica)
				replica.OutOfSync = sometimes(30) || c.broker(replica.Broker).Health == Down || d.Offline
				if replica.Leaving = p.Pinned && j > 0 && sometimes(2); !replica.OutOfSync {
					p.Leader = replica.Broker
				}
			}
		}
	}
}

package balance

import (
	"cmp"
	"slices"
	"strings"
)

// model is the cluster as the plan so far leaves it. It refers to brokers, directories, racks and
// partitions by their index here, not by their IDs.
type model struct {
	Options
	brokers []broker // by ID
	byID    map[int32]int32
	dirs    []dir
	volumes []volume
	racks   int
	// stayingRacks counts the racks that have a broker which is not draining.
	stayingRacks int

	// topics are sorted by their largest partition and each topic's parts by size, largest first. A
	// sweep therefore reads memory in order, and places the large logs while there is most room.
	topics []topic
	parts  []part
	slots  []slot

	bytes, replicas gauge
	meanSize        float64 // of a replica, at least 1
	// inTopic counts each broker's replicas of the topic that a sweep is in.
	inTopic   []int32
	entered   bool
	reordered bool // evenLeaders has run
	hasLost   bool // some partition has
	restoring bool // the present rebuild also replaces lost replicas
	evening   bool // the present goal only evens out
	changes   int  // counts every change, so that a caller can see whether a step made one
}

type broker struct {
	*Broker
	rack     int32
	firstDir int32
	capacity int64
	weight   float64 // capacity, or a guess
	fraction float64 // its share of all replicas
	serving  bool    // healthy and staying, so it may lead
	member   bool    // serving, with a directory that takes replicas: it has a share of the load
}

type dir struct {
	*Dir
	broker, volume int32
	bytes          int64
	weight         float64
}

func (d *dir) open() bool { return !d.Cordoned && !d.Offline }

type volume struct {
	capacity, used int64
	limit          int64 // MaxFill of capacity
	// comfort is as far as the goals that only even out fill it, so that growth does not undo them.
	comfort int64
}

func (v *volume) overfull() bool { return v.capacity > 0 && v.used > v.limit }

type topic struct {
	*Topic
	first, end int32 // its parts
	largest    int64
	estimate   int64 // stands in for UnknownSize
	replicas   int32 // on members, once drains and factors are done
}

type part struct {
	size    int64
	topic   int32
	input   int32 // index into the topic's Partitions
	first   int32 // its slots
	count   int16
	reason  Reason
	blocked Cause
	// hasLost: the input has a Lost replica. unrestored says why the plan leaves it there.
	hasLost    bool
	unrestored Cause
	// movable: the goals may change it. It has a leader, is not pinned, and all replicas are in sync.
	movable bool
	// tied: it would be movable, but for replicas on unlistable brokers.
	tied bool
}

type slot struct {
	broker int32
	dir    int32 // or UnknownDir
	lost   bool
}

func newModel(c *Cluster, o Options) *model {
	m := &model{Options: o}
	m.loadBrokers(c)
	m.loadVolumes()
	m.loadTopics(c)
	return m
}

func (m *model) loadBrokers(c *Cluster) {
	m.byID = make(map[int32]int32, len(c.Brokers))
	add := func(b *Broker) {
		if _, ok := m.byID[b.ID]; !ok {
			m.byID[b.ID] = 0
			m.brokers = append(m.brokers, broker{Broker: b})
		}
	}
	for i := range c.Brokers {
		add(&c.Brokers[i])
	}
	for _, t := range c.Topics {
		for _, p := range t.Partitions {
			for _, r := range p.Replicas {
				if _, ok := m.byID[r.Broker]; !ok {
					add(&Broker{ID: r.Broker, Health: Down, Unlistable: true})
				}
			}
		}
	}
	slices.SortFunc(m.brokers, func(a, b broker) int { return cmp.Compare(a.ID, b.ID) })
	racks, staying := map[string]int32{}, map[string]bool{}
	for i := range m.brokers {
		b := &m.brokers[i]
		m.byID[b.ID] = int32(i)
		if _, ok := racks[b.Rack]; !ok {
			racks[b.Rack] = int32(len(racks))
		}
		b.rack, b.firstDir = racks[b.Rack], int32(len(m.dirs))
		open := len(b.Dirs) == 0
		for j := range b.Dirs {
			d := dir{Dir: &b.Dirs[j], broker: int32(i)}
			open = open || d.open()
			m.dirs = append(m.dirs, d)
		}
		b.serving = b.Health == Healthy && !b.Drain
		b.member = b.serving && open && !b.Unlistable
		if !b.Drain && b.located() {
			staying[b.Rack] = true
		}
	}
	m.racks, m.stayingRacks = len(racks), len(staying)
	m.bytes, m.replicas = newGauge(len(m.brokers)), newGauge(len(m.brokers))
	m.inTopic = make([]int32, len(m.brokers))
}

// loadVolumes divides each volume equally among the brokers that stay on it, and a broker's part
// equally among its directories there.
func (m *model) loadVolumes() {
	named := map[string]int32{}
	for i := range m.dirs {
		d := &m.dirs[i]
		at, ok := named[d.Volume]
		if !ok || d.Volume == "" {
			at = int32(len(m.volumes))
			named[d.Volume] = at
			m.volumes = append(m.volumes, volume{})
		}
		d.volume = at
		if v := &m.volumes[at]; !d.Offline && d.Capacity > 0 {
			v.capacity, v.used = max(v.capacity, d.Capacity), max(v.used, d.Used)
			v.limit = int64(m.MaxFill * float64(v.capacity))
			v.comfort = int64((1 - min(m.Tolerance, 0.1)) * float64(v.limit))
		}
	}
	type tenancy struct{ broker, volume int32 }
	dirsOf, tenants := map[tenancy]int64{}, make([]int64, len(m.volumes))
	for _, d := range m.dirs {
		if key := (tenancy{d.broker, d.volume}); !d.Offline {
			if dirsOf[key]++; dirsOf[key] == 1 && !m.brokers[d.broker].Drain {
				tenants[d.volume]++
			}
		}
	}
	for i := range m.dirs {
		if d := &m.dirs[i]; !d.Offline {
			share := m.volumes[d.volume].capacity / max(1, tenants[d.volume]) / dirsOf[tenancy{d.broker, d.volume}]
			d.weight = float64(share)
			m.brokers[d.broker].capacity += share
		}
	}
	m.guessWeights()
}

// guessWeights gives a broker of unknown capacity the mean of the others.
func (m *model) guessWeights() {
	var sum, known float64
	for _, b := range m.brokers {
		if b.member && b.capacity > 0 {
			sum, known = sum+float64(b.capacity), known+1
		}
	}
	for i := range m.brokers {
		b := &m.brokers[i]
		if b.weight = float64(b.capacity); b.capacity == 0 {
			b.weight = max(1, sum/max(1, known))
		}
		dirs := m.dirsOf(int32(i))
		if slices.ContainsFunc(dirs, func(d dir) bool { return !d.Offline && d.weight == 0 }) {
			for j := range dirs {
				dirs[j].weight = 1
			}
		}
	}
}

func (m *model) loadTopics(c *Cluster) {
	m.topics = make([]topic, len(c.Topics))
	var parts, slots int
	var allBytes, allKnown int64
	for i := range c.Topics {
		t := topic{Topic: &c.Topics[i], estimate: UnknownSize}
		var bytes, known int64
		for _, p := range t.Partitions {
			slots += max(len(p.Replicas), m.room(&t))
			if p.Size >= 0 {
				bytes, known, t.largest = bytes+p.Size, known+1, max(t.largest, p.Size)
			}
		}
		if known > 0 {
			t.estimate = bytes / known
		}
		parts, allBytes, allKnown = parts+len(t.Partitions), allBytes+bytes, allKnown+known
		m.topics[i] = t
	}
	for i := range m.topics {
		if t := &m.topics[i]; t.estimate == UnknownSize {
			t.estimate = allBytes / max(1, allKnown)
			t.largest = t.estimate
		}
	}
	slices.SortFunc(m.topics, func(a, b topic) int {
		if a.largest != b.largest {
			return cmp.Compare(b.largest, a.largest)
		}
		return strings.Compare(a.Name, b.Name)
	})
	m.parts, m.slots = make([]part, 0, parts), make([]slot, 0, slots)
	for i := range m.topics {
		m.loadParts(int32(i))
	}
}

// room is the number of slots that a partition of t needs for its new factor.
func (m *model) room(t *topic) int { return min(t.Factor, len(m.brokers)) }

func (m *model) loadParts(at int32) {
	t := &m.topics[at]
	t.first = int32(len(m.parts))
	for i, p := range t.Partitions {
		if p.Size < 0 {
			p.Size = t.estimate
		}
		m.parts = append(m.parts, part{size: p.Size, topic: at, input: int32(i)})
	}
	t.end = int32(len(m.parts))
	parts := m.partsOf(t)
	slices.SortFunc(parts, func(a, b part) int {
		if a.size != b.size {
			return cmp.Compare(b.size, a.size)
		}
		return cmp.Compare(t.Partitions[a.input].Index, t.Partitions[b.input].Index)
	})
	for i := range parts {
		p, in := &parts[i], &t.Partitions[parts[i].input]
		p.first, p.movable = int32(len(m.slots)), !in.Pinned && in.Leader != NoLeader
		for _, r := range in.Replicas {
			if in.Pinned && r.Leaving {
				continue
			}
			s := m.slotOf(r)
			m.slots, p.count = append(m.slots, s), p.count+1
			m.account(s, p.size, 1)
			p.hasLost, m.hasLost = p.hasLost || r.Lost, m.hasLost || r.Lost
			p.movable = p.movable && !r.OutOfSync && m.online(s)
			if in.Pinned && r.OutOfSync && s.dir != UnknownDir {
				m.volumeOf(s.dir).used += p.size
			}
		}
		m.tie(p)
		for range m.room(t) - int(p.count) {
			m.slots = append(m.slots, slot{})
		}
	}
}

// tie updates movable and tied from where the replicas of p are.
func (m *model) tie(p *part) {
	sound, free := p.movable || p.tied, m.unlistables(p) == 0
	p.movable, p.tied = sound && free, sound && !free
}

func (m *model) unlistables(p *part) (n int) {
	for _, s := range m.slotsOf(p) {
		if m.brokers[s.broker].Unlistable {
			n++
		}
	}
	return n
}

func (m *model) slotOf(r Replica) slot {
	s := slot{broker: m.byID[r.Broker], dir: UnknownDir, lost: r.Lost}
	switch b := &m.brokers[s.broker]; {
	case r.Lost:
	case r.Dir >= 0 && int(r.Dir) < len(b.Dirs):
		s.dir = b.firstDir + int32(r.Dir)
	case len(b.Dirs) == 1:
		s.dir = b.firstDir
	}
	return s
}

func (m *model) partsOf(t *topic) []part    { return m.parts[t.first:t.end] }
func (m *model) slotsOf(p *part) []slot     { return m.slots[p.first : p.first+int32(p.count)] }
func (m *model) inputOf(p *part) *Partition { return &m.topics[p.topic].Partitions[p.input] }
func (m *model) volumeOf(d int32) *volume   { return &m.volumes[m.dirs[d].volume] }

func (m *model) dirsOf(b int32) []dir {
	return m.dirs[m.brokers[b].firstDir:][:len(m.brokers[b].Dirs)]
}

func (m *model) online(s slot) bool {
	return !s.lost && m.brokers[s.broker].Health != Down && (s.dir == UnknownDir || !m.dirs[s.dir].Offline)
}

// inSync says whether a replica is in sync, or will be once the plan has created it.
func (m *model) inSync(p *part, s slot) bool {
	from := m.inputOf(p).Replicas
	i := find(from, m.brokers[s.broker].ID)
	return m.online(s) && (i < 0 || !from[i].OutOfSync)
}

// home returns the slot that p had on broker b before the plan.
func (m *model) home(p *part, b int32) (slot, bool) {
	from := m.inputOf(p).Replicas
	if i := find(from, m.brokers[b].ID); i >= 0 {
		return m.slotOf(from[i]), true
	}
	return slot{}, false
}

// holds says whether broker b has a replica of p. A lost replica counts for the whole plan, because one
// reassignment cannot replace it on the same broker.
func (m *model) holds(p *part, b int32) bool {
	if p.hasLost {
		if s, _ := m.home(p, b); s.lost {
			return true
		}
	}
	for _, s := range m.slotsOf(p) {
		if s.broker == b {
			return true
		}
	}
	return false
}

// inRack counts the replicas of p in the rack of broker b, without the one in slot skip.
func (m *model) inRack(p *part, b int32, skip int) (n int) {
	rack := m.brokers[b].rack
	for i, s := range m.slotsOf(p) {
		if i != skip && m.brokers[s.broker].rack == rack {
			n++
		}
	}
	return n
}

// account adds a replica to the loads, or with sign -1 takes it off. The volumes are separate,
// because the input's Used has the existing replicas in it.
func (m *model) account(s slot, size, sign int64) {
	if s.lost {
		return
	}
	m.bytes.load[s.broker] += sign * size
	m.replicas.load[s.broker] += sign
	if s.dir != UnknownDir {
		m.dirs[s.dir].bytes += sign * size
	}
}

// occupy accounts for a replica that the plan creates, or with sign -1 deletes, in the topic that
// the sweep is in.
func (m *model) occupy(s slot, size, sign int64) {
	m.account(s, size, sign)
	if m.entered {
		m.inTopic[s.broker] += int32(sign)
	}
	if s.dir != UnknownDir && m.online(s) {
		m.volumeOf(s.dir).used += sign * size
	}
}

// move puts the replica in slot i of p somewhere else.
func (m *model) move(p *part, i int, to slot, why Reason) {
	s := &m.slotsOf(p)[i]
	m.occupy(*s, p.size, -1)
	m.occupy(to, p.size, 1)
	*s = to
	m.changed(p, why)
}

func (m *model) changed(p *part, why Reason) {
	m.changes++
	if p.reason == 0 || why < p.reason {
		p.reason = why
	}
}

// enter fills inTopic, and leave clears it.
func (m *model) enter(t *topic) {
	m.entered = true
	for i := t.first; i < t.end; i++ {
		for _, s := range m.slotsOf(&m.parts[i]) {
			m.inTopic[s.broker]++
		}
	}
}

func (m *model) leave(t *topic) {
	m.entered = false
	if int(t.end-t.first) > len(m.inTopic)/16 {
		clear(m.inTopic)
		return
	}
	for i := t.first; i < t.end; i++ {
		for _, s := range m.slotsOf(&m.parts[i]) {
			m.inTopic[s.broker] = 0
		}
	}
}

// fits says whether directory d has room for a log that leaves directory from. A move within one
// volume fills it no further, so it needs room only while both copies exist.
func (m *model) fits(d int32, size int64, from int32) bool {
	v := m.volumeOf(d)
	switch {
	case v.capacity == 0:
		return true
	case from != UnknownDir && m.dirs[from].volume == m.dirs[d].volume && m.online(slot{broker: m.dirs[from].broker, dir: from}):
		return size <= (v.capacity-v.used)/2
	case m.evening:
		return v.used+size <= v.comfort
	}
	return v.used+size <= v.limit
}

// place returns the slot on broker b for a replica of p that leaves directory from: the directory
// that it had there before the plan, or else the emptiest one with room.
func (m *model) place(p *part, b, from int32) (to slot, ok bool) {
	br := &m.brokers[b]
	to = slot{broker: b, dir: UnknownDir}
	if !br.member || len(br.Dirs) == 0 {
		return to, br.member
	}
	var best float64
	for i, d := range m.dirsOf(b) {
		at := br.firstDir + int32(i)
		if !d.open() || !m.fits(at, p.size, from) {
			continue
		}
		if fill := float64(d.bytes+p.size) / d.weight; !ok || fill < best {
			to.dir, best, ok = at, fill, true
		}
	}
	if ok && p.reason != 0 && len(br.Dirs) > 1 {
		if s, was := m.home(p, b); was && s.dir != UnknownDir && m.dirs[s.dir].open() && m.fits(s.dir, p.size, from) {
			return s, true
		}
	}
	return to, ok
}

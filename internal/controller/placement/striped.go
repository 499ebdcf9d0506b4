package placement

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// Broker is a broker that may receive replicas (Kafka's UsableBroker).
type Broker struct {
	ID     int32
	Rack   *string // nil without broker.rack
	Fenced bool
}

// StripedPlacer places the partitions of one topic (Kafka's StripedReplicaPlacer). It rotates
// through the racks, and through the brokers of each rack, from random starting points. Replicas
// therefore spread over racks, and leaders over brokers. A fenced broker is chosen only after all
// unfenced brokers of its rack, and never as the first replica.
//
// With racks A, B and C of three brokers each, and all starting points at zero, the first three
// partitions get A0 B0 C0, B1 C1 A1 and C2 A2 B2.
type StripedPlacer struct {
	intn        func(n int) int // returns a random number in [0, n)
	racks       []*rack
	numBrokers  int
	numUnfenced int
	round       int // partitions placed since the last shuffle
	firstRack   int // index of the first rack for the next partition
}

type rack struct {
	name             *string
	unfenced, fenced rotation
}

// rotation iterates over a list of brokers. A round is the placement of one partition, and each
// round starts one broker later than the previous round.
type rotation struct {
	ids         []int32
	round       int
	start       int // index of the first broker of this round
	numReturned int // number of brokers returned in this round
}

// next returns the next broker of the given round, or false once the round has used every broker.
func (r *rotation) next(round int) (id int32, ok bool) {
	if len(r.ids) == 0 {
		return 0, false
	}
	if r.round != round {
		r.round, r.numReturned = round, 0
		r.start = (r.start + 1) % len(r.ids)
	}
	if r.numReturned >= len(r.ids) {
		return 0, false
	}
	id = r.ids[(r.numReturned+r.start)%len(r.ids)]
	r.numReturned++
	return id, true
}

func (r *rack) next(round int) (int32, bool) {
	if id, ok := r.unfenced.next(round); ok {
		return id, true
	}
	return r.fenced.next(round)
}

// NewStripedPlacer returns a placer for one topic. intn returns a random number in [0, n).
func NewStripedPlacer(brokers []Broker, intn func(n int) int) *StripedPlacer {
	p := &StripedPlacer{intn: intn, numBrokers: len(brokers)}
	for _, b := range brokers {
		i := slices.IndexFunc(p.racks, func(r *rack) bool { return compareRackNames(r.name, b.Rack) == 0 })
		if i < 0 {
			i = len(p.racks)
			p.racks = append(p.racks, &rack{name: b.Rack})
		}
		r := p.racks[i]
		if b.Fenced {
			r.fenced.ids = append(r.fenced.ids, b.ID)
		} else {
			r.unfenced.ids = append(r.unfenced.ids, b.ID)
			p.numUnfenced++
		}
	}
	slices.SortFunc(p.racks, func(a, b *rack) int { return compareRackNames(a.name, b.name) })
	for _, r := range p.racks {
		for _, group := range []*rotation{&r.fenced, &r.unfenced} {
			if len(group.ids) > 0 {
				slices.Sort(group.ids)
				group.start = intn(len(group.ids))
			}
		}
	}
	if len(p.racks) > 0 {
		p.firstRack = intn(len(p.racks))
	}
	return p
}

func compareRackNames(a, b *string) int {
	switch {
	case a == nil && b == nil:
		return 0
	case a == nil:
		return -1
	case b == nil:
		return 1
	}
	return cmp.Compare(*a, *b)
}

// Check returns an error if the brokers cannot hold partitions with the given replication factor.
func (p *StripedPlacer) Check(replicationFactor int) error {
	switch {
	case replicationFactor <= 0:
		return fmt.Errorf("replication factor %d is invalid; use 1 or more", replicationFactor)
	case p.numUnfenced == 0:
		return errors.New("no unfenced broker accepts new replicas; start a broker, or uncordon a log directory")
	case replicationFactor > p.numBrokers:
		return fmt.Errorf("replication factor %d exceeds the number of brokers that accept new replicas; "+
			"use at most %d, add brokers, or uncordon log directories", replicationFactor, p.numBrokers)
	}
	return nil
}

// Place returns the replicas of the next partition, preferred leader first. Check must have
// accepted the replication factor.
func (p *StripedPlacer) Place(replicationFactor int) []int32 {
	// Shuffle after as many partitions as there are unfenced brokers, because the assignments would
	// start to repeat from there.
	if p.round == p.numUnfenced && p.numUnfenced > 1 {
		p.shuffle()
		p.round = 0
	}
	if p.firstRack == len(p.racks) {
		p.firstRack = 0
	}
	replicas := make([]int32, 0, replicationFactor)
	leaderRack := p.firstRack
	for {
		if id, ok := p.racks[leaderRack].unfenced.next(p.round); ok {
			replicas = append(replicas, id)
			break
		}
		leaderRack = (leaderRack + 1) % len(p.racks)
	}
	// Place the followers, starting at the same rack as the search for the leader did. The leader's
	// rack is skipped the first time, because it already has a replica.
	i := p.firstRack
	for len(replicas) < replicationFactor {
		if i == leaderRack {
			leaderRack = -1
		} else if id, ok := p.racks[i].next(p.round); ok {
			replicas = append(replicas, id)
		}
		i = (i + 1) % len(p.racks)
	}
	p.round++
	p.firstRack++
	return replicas
}

func (p *StripedPlacer) shuffle() {
	shuffle(p.racks, p.intn)
	for _, r := range p.racks {
		shuffle(r.fenced.ids, p.intn)
		shuffle(r.unfenced.ids, p.intn)
	}
}

func shuffle[T any](list []T, intn func(n int) int) {
	for i := len(list) - 1; i > 0; i-- {
		j := intn(i + 1)
		list[i], list[j] = list[j], list[i]
	}
}

// Assign places all partitions of a topic on unfenced brokers. racks maps each broker to its rack,
// or to nil.
func Assign(racks map[int32]*string, partitions, replicationFactor int, intn func(n int) int) ([][]int32, error) {
	var brokers []Broker
	for _, id := range slices.Sorted(maps.Keys(racks)) {
		brokers = append(brokers, Broker{ID: id, Rack: racks[id]})
	}
	p := NewStripedPlacer(brokers, intn)
	if err := p.Check(replicationFactor); err != nil {
		return nil, err
	}
	assignment := make([][]int32, partitions)
	for i := range assignment {
		assignment[i] = p.Place(replicationFactor)
	}
	return assignment, nil
}

package balance

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

var (
	seeds     = flag.Uint64("seeds", 150, "the number of random clusters")
	perBroker = flag.Int("replicas", 150, "the replicas on each broker before one is added")
	firstSeed = flag.Uint64("first-seed", 0, "the seed of the first random cluster")
)

func eachSeed(count uint64, run func(seed uint64, r *rand.Rand)) {
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		run(seed, rand.New(rand.NewPCG(seed, 1)))
	}
}

// crowding is the sum of the squares of the racks' replica counts, and racks is their number.
func (c *Cluster) crowding(replicas []Replica) (crowding, racks int) {
	in := map[string]int{}
	for _, r := range replicas {
		in[c.broker(r.Broker).Rack]++
	}
	for _, n := range in {
		crowding += n * n
	}
	return crowding, len(in)
}

// brokenRule checks a plan against the hard rules, without the planner's model.
func brokenRule(c *Cluster, o Options, plan *Result) error {
	after := c.after(plan.Moves)
	for _, m := range plan.Moves {
		if err := brokenByMove(c, o, m); err != nil {
			return fmt.Errorf("%w: %+v", err, m)
		}
		for _, r := range append(m.Added(), m.Relocated()...) {
			was, is := c.dir(r), after.dir(r)
			if is != nil && is.Capacity > 0 && is.Used > max(was.Used, int64(o.MaxFill*float64(is.Capacity))) {
				return fmt.Errorf("the plan fills %+v: %+v", is, m)
			}
		}
	}
	for _, t := range after.Topics {
		for _, p := range t.Partitions {
			left := slices.ContainsFunc(p.Replicas, func(r Replica) bool { return c.broker(r.Broker).Drain && !r.Leaving })
			staying := len(slices.DeleteFunc(slices.Clone(p.Replicas), func(r Replica) bool { return r.Leaving }))
			listed := slices.ContainsFunc(plan.Blocked, func(b Blocked) bool {
				return b.Topic == t.Name && b.Partition == p.Index
			})
			if undone := left || t.Factor > 0 && staying != t.Factor; undone != listed {
				return fmt.Errorf("%s-%d is listed as blocked: %t, and ends as %+v", t.Name, p.Index, listed, p)
			}
		}
	}
	return nil
}

func brokenByMove(c *Cluster, o Options, m Move) error {
	t := c.topic(m.Topic)
	p := t.Partitions[m.Partition]
	ids := Brokers(m.To)
	slices.Sort(ids)
	crowdingWas, racksWere := c.crowding(m.From)
	crowding, racks := c.crowding(m.To)
	forced := m.Reason <= ReasonFactor
	switch {
	case p.Pinned || p.Leader == NoLeader:
		return fmt.Errorf("the partition must be left alone")
	case len(slices.Compact(ids)) != len(m.To):
		return fmt.Errorf("a broker has two replicas")
	case len(m.To) != len(m.From) && (len(m.To) != t.Factor || len(m.To) < min(t.MinISR, len(m.From))):
		return fmt.Errorf("the factor is wrong")
	case !forced && crowding > crowdingWas, !o.FewerRacks && racks < min(racksWere, len(m.To)):
		return fmt.Errorf("the spread over the racks is worse")
	case !forced && m.Reassigns() && slices.ContainsFunc(m.From, func(r Replica) bool { return r.OutOfSync }):
		return fmt.Errorf("a replica is out of sync")
	case m.Elect && (m.To[0].OutOfSync || c.broker(m.To[0].Broker).Health != Healthy || c.broker(m.To[0].Broker).Drain):
		return fmt.Errorf("the new leader cannot lead")
	}
	for _, r := range m.To {
		if b := c.broker(r.Broker); m.Reassigns() && b.Unlistable {
			return fmt.Errorf("the controller refuses broker %d", b.ID)
		}
	}
	for _, r := range append(m.Added(), m.Relocated()...) {
		if b, d := c.broker(r.Broker), c.dir(r); b.Health != Healthy || b.Drain || d != nil && (d.Cordoned || d.Offline) {
			return fmt.Errorf("broker %d cannot take a replica", b.ID)
		}
	}
	return nil
}

func TestPlansKeepTheRulesAndLeaveNothingToDo(t *testing.T) {
	seen := map[fmt.Stringer]int{}
	eachSeed(*seeds, func(seed uint64, r *rand.Rand) {
		c, o := anyCluster(r), Defaults()
		if o.FewerRacks = r.IntN(4) == 0; r.IntN(4) == 0 {
			o.Goals, o.Tolerance = Goals(r.IntN(int(AllGoals))), []float64{0.01, 0.1, 0.3}[r.IntN(3)]
		}
		input := c.clone()
		plan := Plan(input, o)
		if !reflect.DeepEqual(input, c) {
			t.Fatalf("seed %d: Plan changed its input", seed)
		}
		if err := brokenRule(c, o, plan); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
		second := Plan(c.after(plan.Moves), o)
		if len(second.Moves) > 0 {
			t.Errorf("seed %d: the second plan has %d moves, first %+v", seed, len(second.Moves), second.Moves[0])
		}
		for i, load := range second.Before {
			if want := plan.After[i]; load.Bytes != want.Bytes || load.Replicas != want.Replicas {
				t.Errorf("seed %d: the plan promised %+v, and gave %+v", seed, want, load)
			}
		}
		r.Shuffle(len(input.Brokers), reflect.Swapper(input.Brokers))
		r.Shuffle(len(input.Topics), reflect.Swapper(input.Topics))
		if !reflect.DeepEqual(Plan(input, o), plan) {
			t.Errorf("seed %d: the plan depends on the order of the input", seed)
		}
		if lossy, ok := c.withLostReplicas(); ok {
			restoring := Plan(lossy, o)
			if err := brokenRule(lossy, o, restoring); err != nil {
				t.Errorf("seed %d, with lost replicas: %v", seed, err)
			}
			plan.Moves = append(plan.Moves, restoring.Moves...)
		}
		for _, m := range plan.Moves {
			seen[m.Reason]++
		}
		for _, b := range plan.Blocked {
			seen[b.Cause]++
		}
	})
	t.Log(seen)
	if want := len(reasons) - 1 + len(causes) - 1; *seeds >= 150 && len(seen) < want {
		t.Errorf("only %d of %d reasons and causes occurred", len(seen), want)
	}
}

// grown draws a cluster that the controller has filled, and then adds empty brokers. With racks there
// are three, of uneven sizes, so that each holds one replica of everything.
func grown(r *rand.Rand, skew int, racks, balanced bool) *Cluster {
	names := make([]string, 3+r.IntN(10))
	for i := range names {
		if racks {
			names[i] = fmt.Sprint("r", []int{0, 1, 2, 0, 0, 1}[i%6])
		}
	}
	c := &Cluster{Brokers: newBrokers(1<<50, names...)}
	for replicas := 0; replicas < *perBroker*len(names); {
		scale, partitions := gb*math.Exp(r.NormFloat64()), 1+r.IntN(40)
		c.addTopic(striped(r, c.Brokers, partitions, 3), func() int64 { return int64(scale * skews[skew].draw(r)) })
		replicas += 3 * partitions
	}
	if c.measure(); balanced {
		c = c.after(Plan(c, Defaults()).Moves)
	}
	c.Brokers = append(c.Brokers, newBrokers(1<<50, append(names, names[r.IntN(3)])...)[len(names)])
	return c
}

// means returns each broker's fair bytes: the mean of its rack.
func (c *Cluster) means(loads []Load) []float64 {
	bytes, brokers := map[string]float64{}, map[string]float64{}
	for _, l := range loads {
		bytes[c.broker(l.Broker).Rack] += float64(l.Bytes)
		brokers[c.broker(l.Broker).Rack]++
	}
	means := make([]float64, len(loads))
	for i, l := range loads {
		means[i] = bytes[c.broker(l.Broker).Rack] / brokers[c.broker(l.Broker).Rack]
	}
	return means
}

// The lower bound is what the brokers below their mean lack. With -v the test prints how the plan and
// `reassign-partitions --generate` compare with it.
func TestAddingABrokerMovesLittleMoreThanItMust(t *testing.T) {
	for skew := range skews {
		for _, shape := range []struct{ racks, balanced bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
			var ours, generated, spread []float64
			eachSeed(max(1, *seeds/50), func(seed uint64, r *rand.Rand) {
				c := grown(r, skew, shape.racks, shape.balanced)
				plan := Plan(c, Defaults())
				var bound, worst, copied, leaders float64
				for i, mean := range c.means(plan.Before) {
					bound += max(0, mean-float64(plan.Before[i].Bytes))
					worst = max(worst, math.Abs(float64(plan.After[i].Bytes)/mean-1))
					leaders += float64(plan.After[i].Leaders) / float64(len(plan.After))
				}
				for _, topic := range c.Topics {
					for i, ids := range striped(r, c.Brokers, len(topic.Partitions), 3) {
						for _, id := range ids {
							copied += float64(topic.Partitions[i].Size) * number(find(topic.Partitions[i].Replicas, id) < 0)
						}
					}
				}
				ratio := float64(plan.Bytes()) / bound
				ours, generated, spread = append(ours, ratio), append(generated, copied/bound), append(spread, worst)
				unevenLeaders := slices.ContainsFunc(plan.After, func(l Load) bool {
					return math.Abs(float64(l.Leaders)/leaders-1) > 0.1
				})
				if ratio > 1.15 || worst > 0.1 || unevenLeaders {
					t.Errorf("%s %+v seed %d: %.3f times the bound, %.1f%% off the mean, uneven leaders: %t",
						skews[skew].name, shape, seed, ratio, 100*worst, unevenLeaders)
				}
			})
			slices.Sort(ours)
			slices.Sort(generated)
			t.Logf("%-9s %+v: median %.2f, worst %.2f times the bound, at most %.1f%% off the mean; --generate: median %.1f",
				skews[skew].name, shape, ours[len(ours)/2], slices.Max(ours), 100*slices.Max(spread),
				generated[len(generated)/2])
		}
	}
}

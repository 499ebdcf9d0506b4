package election

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/support/explore"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// A promise says in which states an election must keep something, and whether a winner does.
type promise struct {
	name   string
	broken func(s *partitionState, winner int) bool
}

var (
	// No deleted or uncommitted record returns, as in Kafka.
	intactLeaderWins = promise{"an intact last leader wins", func(s *partitionState, winner int) bool {
		return s.leaderIntact && winner != 0
	}}
	// This covers flush.messages=1, where a crash loses no committed record.
	asSafeAsKafka = promise{"committed records survive if the last leader has them", func(s *partitionState, winner int) bool {
		return s.isComplete(0) && s.losesRecords(winner)
	}}
	// The logs cannot show that a later leader has committed an inherited record, so a high watermark must.
	oneCopySuffices = promise{"committed records survive if any replica has them", func(s *partitionState, winner int) bool {
		for i, r := range s.replicas {
			if !s.unclean && s.isComplete(i) && (!s.inherited || r.highWatermark >= s.committed.end()) && s.losesRecords(winner) {
				return true
			}
		}
		return false
	}}
	promises = []promise{intactLeaderWins, asSafeAsKafka, oneCopySuffices}
)

// chooser returns the index of the replica that a comparison elects.
type chooser func(Comparison) int

func decide(c Comparison) int {
	outcome, leader := c.Decide()
	if outcome != BestOfAll {
		panic(fmt.Sprint("outcome ", outcome, " with all reports"))
	}
	return int(leader)
}

// assignments are the orders in which a comparison may get the replicas.
var assignments = [][3]int32{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}

// exploreElections visits all states within the bound, shortest histories first, and holds an election in each
// one that has no leader. It returns the first history that breaks each promise.
func exploreElections(b bound, choose chooser) (states int, broken map[string]string) {
	search := explore.Search[partitionState, step]{
		Successors: func(s partitionState, visit func(step, partitionState)) { s.successors(b, visit) },
	}
	search.First.elect(0)
	history := func(i int) string {
		var lines []string
		for taken, state := range search.History(i) {
			lines = append(lines, fmt.Sprintf("replica %d %-26s %v", taken.replica, taken.what, state))
		}
		return strings.Join(lines, "\n")
	}
	broken = map[string]string{}
	winners := map[[3]modelReplica]uint8{} // a bit for each replica that wins in some assignment
	for i, s := range search.States {
		if s.hasLeader {
			continue
		}
		if winners[s.replicas] == 0 {
			winners[s.replicas] = possibleWinners(&s, choose)
		}
		for winner := range s.replicas {
			for _, p := range promises {
				if winners[s.replicas]&(1<<winner) != 0 && p.broken(&s, winner) && broken[p.name] == "" {
					broken[p.name] = fmt.Sprintf("%s\nreplica %d wins", history(i), winner)
				}
			}
		}
	}
	return search.Len(), broken
}

func possibleWinners(s *partitionState, choose chooser) (bits uint8) {
	logs := [...]*Log{s.replicas[0].report(), s.replicas[1].report(), s.replicas[2].report()}
	c := Comparison{Replicas: make([]Replica, len(logs)), LastLeader: 0}
	for _, assignment := range assignments {
		for i, id := range assignment {
			c.Replicas[i] = Replica{Broker: id, Online: true, Log: logs[id]}
		}
		bits |= 1 << choose(c)
	}
	return bits
}

// TestAllHistories checks the election after every history of appends, fetches, commits, deletions,
// leader changes and crashes within a bound.
func TestAllHistories(t *testing.T) {
	bounds := []bound{{offsets: 2, epochs: 3}, {offsets: 1, epochs: 4}}
	if thorough.IsOn {
		bounds = append(bounds, bound{offsets: 3, epochs: 3})
	}
	for _, b := range bounds {
		states, broken := exploreElections(b, decide)
		t.Logf("%d offsets and %d leader epochs: %d states", b.offsets, b.epochs, states)
		for name, history := range broken {
			t.Errorf("broken: %s. Replica 0 is the latest leader.\n%s", name, history)
		}
	}
}

// byLastRecord is a planted fault. It compares the epochs of the last records and the end offsets, and
// relies on high watermarks to recognize an uncommitted epoch.
func byLastRecord(c Comparison) int {
	lastEpoch := func(l *Log) Epoch {
		last := Epoch{Epoch: noEpoch}
		for _, e := range l.Epochs {
			if e.Start < l.EndOffset {
				last = e
			}
		}
		return last
	}
	candidates := slices.DeleteFunc(slices.Clone(c.Replicas), func(r Replica) bool {
		return slices.ContainsFunc(c.Replicas, func(other Replica) bool {
			own, others := lastEpoch(r.Log), lastEpoch(other.Log)
			return others.Epoch >= 0 && others.Epoch < own.Epoch && other.Log.HighWatermark > own.Start && r.Log.HighWatermark <= own.Start
		})
	})
	return int(slices.MaxFunc(candidates, func(a, b Replica) int {
		return cmp.Or(a.Log.compare(b.Log), cmp.Compare(min(b.Broker, 1), min(a.Broker, 1))) // the last leader is 0
	}).Broker)
}

func TestTheHistoriesFindPlantedFaults(t *testing.T) {
	for name, c := range map[string]struct {
		bound  bound
		choose chooser
		breaks promise
	}{
		"an emptied log loses to an older one":   {bound{2, 2}, whenEmptied(byLastRecord), intactLeaderWins},
		"a stale high watermark hides a commit":  {bound{1, 3}, byLastRecord, asSafeAsKafka},
		"the last leader wins whatever it keeps": {bound{1, 1}, func(Comparison) int { return 0 }, oneCopySuffices},
	} {
		_, broken := exploreElections(c.bound, c.choose)
		if broken[c.breaks.name] == "" {
			t.Errorf("%s: no history breaks %q", name, c.breaks.name)
		}
		t.Logf("%s:\n%s", name, broken[c.breaks.name])
	}
}

// whenEmptied uses choose only if all records of the last leader are deleted.
func whenEmptied(choose chooser) chooser {
	return func(c Comparison) int {
		if slices.ContainsFunc(c.Replicas, func(r Replica) bool {
			return r.Broker == c.LastLeader && r.Log.StartOffset > 0 && r.Log.StartOffset == r.Log.EndOffset
		}) {
			return choose(c)
		}
		return decide(c)
	}
}

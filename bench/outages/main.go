// Command outages makes one replica sick in many ways, in a cluster of Ottla and then of Apache Kafka
// 4.4.0. It prints the seconds without writes and the records lost. It needs root on Linux, because
// each node gets a network namespace and some get a disk of their own.
//
// Each case gets a new cluster of three brokers and their controllers. For the published figures
// several faults ran side by side, most of Kafka's with JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 to
// shorten its starts. The two systems' figures come from separate runs.
//
//   - Seconds without writes: the longest time without an acknowledgement, for one franz-go producer
//     with the Java client's timeouts.
//   - Records lost or wrong: what a new read_committed consumer still lacks, or should not see, after
//     45 s of retries, once the sick broker has been asked to lead. With -reopen, Kafka then starts on
//     its directory and the check repeats.
//   - Slow link: tc limits each broker to 20 Mbit/s towards the others, while one leader takes 48 MB
//     with acks=1 on 12 partitions.
//   - Returns: of two brokers, the follower is killed with one record uncommitted. The time runs from
//     its unfencing, for at most 60 s.
//   - Rebalance and cuts: on such links, topics with one, two and three replicas spread to a fourth
//     broker under acks=all. They then take acks=1 bursts through ten cuts, and a Java consumer must
//     read every acknowledged record.
//   - Missed deletions: settings that make 20 s stand for two days, with ottla.compaction.hold.ms=5000.
//   - Costs: medians of five rounds with the mechanism on and off in turns. The scrub's load is 1,000
//     records/s.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/test/chaos/lab"
)

// outage is one case. Each gets a new cluster.
type outage struct {
	name   string
	layout layout
	run    func(c *cluster) error
}

var outages = []outage{
	{"lost tails", layout{}, lostTails},
	{"flipped bit", layout{}, flippedBit},
	{"cut segment", layout{}, cutSegment},
	{"damaged offsets", layout{}, damagedOffsets},
	{"lost transaction index", layout{}, lostTransactionIndex},
	{"wrong log start", layout{}, wrongLogStart},
	{"full disks", layout{disk: smallDisk}, fullDisks},
	{"hung leader disk", layout{disk: loopDisk}, hungLeaderDisk},
	{"hung follower disk", layout{disk: loopDisk}, hungFollowerDisk},
	{"hung disk of the active controller", layout{disk: loopDisk, combined: true}, hungControllerDisk},
	{"leader cut from followers", layout{}, leaderCutFromFollowers},
	{"hung leader disk with acks=1", layout{disk: loopDisk}, hungLeaderDiskWithAcksOne},
	{"hung follower disk with acks=1", layout{disk: loopDisk}, hungFollowerDiskWithAcksOne},
	{"leader cut from followers with acks=1", layout{}, leaderCutFromFollowersWithAcksOne},
	{"slow link", layout{}, slowLink},
	{"return with other backlogs", layout{pair: true}, returnWithOtherBacklogs},
	{"return under a throttle", layout{pair: true}, returnUnderAThrottle},
	{"return under load", layout{pair: true}, returnUnderLoad},
	{"rebalance and cuts", layout{spare: true, settings: []string{"auto.leader.rebalance.enable=false"}}, rebalanceAndCuts},
	{"leader cut from controller", layout{}, leaderCutFromController},
	{"controller cut from brokers", layout{controllers: 3}, controllerCutFromBrokers},
	{"leader cut from clients", layout{}, leaderCutFromClients},
	{"missed deletions", layout{settings: quickCompaction}, missedDeletions},
	{"flipped bit beside Kafka", layout{mixed: true}, flippedBit},
	{"hung leader disk beside Kafka", layout{mixed: true, disk: loopDisk}, hungLeaderDisk},
	{"missed deletions beside Kafka", layout{mixed: true, settings: quickCompaction}, missedDeletions},
	{"all disks hung", layout{disk: loopDisk}, allDisksHung},
	{"rolling restarts", layout{combined: true}, rollingRestarts},
	{"saturated nodes", layout{combined: true, settings: frequentRetention}, saturatedNodes},
	{"cost of the scrub", layout{}, scrubCost},
	{"cost of a repair", layout{}, repairCost},
	{"cost of coordinated compaction", layout{settings: quickCompaction}, compactionCost},
	{"cost of an absent replica", layout{settings: quickCompaction}, absenceCost},
	{"comparison under load", layout{settings: quickCompaction}, comparisonUnderLoad},
	{"comparison of many keys", layout{}, comparisonOfManyKeys},
}

var (
	selected = flag.String("cases", "", "run only the cases whose names match this `regexp`")
	logs     = flag.String("logs", "", "keep the nodes' logs in this `directory`")
	reopen   = flag.Bool("reopen", false, "after each repair by Ottla, start Kafka on that directory and read the records again")
)

func main() {
	lab.Enter()
	beside.Main(func(dir string, kind *beside.Kind, out *beside.Figures) error {
		pattern, err := regexp.Compile(*selected)
		if err != nil {
			return err
		}
		for _, o := range outages {
			if pattern.MatchString(o.name) && (!o.layout.mixed || kind.Name != "Kafka") {
				if err := measure(dir, o, kind, out); err != nil {
					return fmt.Errorf("%s: %w", o.name, err)
				}
			}
		}
		return nil
	})
}

func measure(dir string, o outage, kind *beside.Kind, out *beside.Figures) (err error) {
	kind.Heap = heap
	c := &cluster{name: o.name, mixed: o.layout.mixed, out: out, root: dir, Cluster: beside.Cluster{Kind: kind, Dir: filepath.Join(dir, "nodes")}}
	defer func() { err = errors.Join(err, c.close(), os.RemoveAll(c.Dir)) }()
	if err := c.start(o.layout); err != nil {
		return err
	}
	return o.run(c)
}

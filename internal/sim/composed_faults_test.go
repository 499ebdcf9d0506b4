package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// composedFault is a fault, or an operator's action, that concerns a member and a partition. Each ends
// by itself.
type composedFault struct {
	name   string
	inject func(r *composedRun, m *Member, l *partitionLedger)
	// isHealthy is set if every node and link works meanwhile, so that no demotion is justified.
	isHealthy bool
}

var composedFaults = []composedFault{
	{name: "cut one link", inject: (*composedRun).cutOneLink},
	{name: "cut from the brokers", inject: func(r *composedRun, m *Member, _ *partitionLedger) { r.cutFrom(m, r.Brokers()) }},
	{name: "cut from all", inject: func(r *composedRun, m *Member, _ *partitionLedger) { r.cutFrom(m, r.Members) }},
	{name: "stall connections", inject: (*composedRun).stallConnections},
	{name: "degrade the network", inject: (*composedRun).degradeNetwork},
	{name: "freeze a process", inject: (*composedRun).freeze},
	{name: "hang a disk", inject: (*composedRun).hangDisk},
	{name: "kill a process", inject: func(r *composedRun, m *Member, _ *partitionLedger) {
		pick(r.Crashes, m.Machine.Kill, m.Machine.Reboot)()
	}},
	{name: "shut down", inject: (*composedRun).shutDown},
	{name: "cut the power", inject: (*composedRun).cutPower},
	{name: "stop or start", inject: (*composedRun).stopOrStart},
	{name: "stop all nodes", inject: (*composedRun).stopAll},
	{name: "replace the disks", inject: (*composedRun).replaceDisks},
	{name: "damage a segment", inject: (*composedRun).damageSegment},
	{name: "unregister", inject: (*composedRun).unregister},
	{name: "move a log", inject: (*composedRun).moveLog},
	{name: "ask for a handover", inject: (*composedRun).askForHandover, isHealthy: true},
	{name: "reassign", inject: (*composedRun).reassignAtRandom, isHealthy: true},
	{name: "delete records", inject: (*composedRun).deleteAtRandom, isHealthy: true},
	{name: "burst", inject: (*composedRun).burstAtRandom, isHealthy: true},
}

func allComposedFaults() []composedFault {
	return slices.Concat(composedFaults, fileFaults, directoryFaults, copyFaults, holeFaults)
}

func faultNamed(name string) composedFault {
	all := allComposedFaults()
	return all[slices.IndexFunc(all, func(f composedFault) bool { return f.name == name })]
}

// drawFaults adds a few kinds of fault to a plan, so that each combination is likely in some seeds. Most
// seeds, by their remainder, begin with kinds that concern one mechanism, on a topic that gives it work.
func drawFaults(seed uint64, rand *envsim.Rand, p *composedPlan) {
	p.maxFaults = 6
	switch seed % 20 {
	case 0, 10: // copies of compacted logs
		p.faults, p.ambush = []string{pick(rand, "damage a segment", "shut down"), pick(rand, "replace the disks", "replace the disks", "stop all nodes")}, "Set a log aside"
		p.compacted, p.segmentBytes, p.pause, p.partitions = true, 1500, 200*time.Millisecond, 1
		p.replicas, p.minISR, p.acks = pick(rand, 2, 2, 2, 3), 1, []int16{-1, -1}
	case 1, 11: // repairs
		p.faults, p.ambush = []string{"damage a segment"}, pick(rand, "", "Found a damaged segment")
		p.compacted, p.segmentBytes, p.pause, p.partitions = rand.Chance(0.7), 1500, 200*time.Millisecond, 1
		p.replicas, p.minISR = pick(rand, 2, 2, 3), pick(rand, 1, 1, 1, 2)
	case 2, 12: // elections
		p.faults = []string{"delete records", "stop or start", "stop or start", pick(rand, "stop or start", "cut one link", "burst")}
		p.compacted, p.replicas, p.partitions, p.pause, p.maxFaults = false, pick(rand, 2, 2, 3), 1, pick(rand, p.pause, time.Hour, time.Hour), 14
	case 3, 13: // moves
		p.faults = []string{pick(rand, "move a log", "reassign")}
		p.replicas, p.segmentBytes, p.pause = pick(rand, 1, p.replicas), 1500, 200*time.Millisecond
		p.layout.Settings = append(p.layout.Settings, recipe[:rand.IntN(3)]...)
	case 4, 14: // handovers
		p.faults = []string{"burst", pick(rand, "burst", "cut from the brokers", "hang a disk", "ask for a handover")}
		p.replicas, p.segmentBytes, p.acks, p.pause = pick(rand, 2, 3, 3), 1<<20, []int16{1, pick[int16](rand, 1, -1)}, 200*time.Millisecond
		if !p.layout.Combined {
			p.link = envsim.Shape{BytesPerSecond: pick(rand, 0, 20_000), Delay: 40 * time.Millisecond}
		}
	case 9: // interrupted copies
		drawCopyFaults(rand, p)
		return
	case 15: // reassignments under acks=1
		p.faults, p.maxFaults = []string{"reassign"}, 1
		p.segmentBytes, p.acks, p.pause, p.partitions = 1<<20, []int16{1}, 60*time.Millisecond, 1
		if !p.layout.Combined {
			p.link = envsim.Shape{Delay: 40 * time.Millisecond}
		}
	case 16: // damage that the cleaner meets before the scrub
		p.faults, p.maxFaults = []string{"cut a segment between batches"}, 1
		p.compacted, p.segmentBytes, p.pause, p.partitions = true, 1500, 200*time.Millisecond, 1
		p.replicas, p.minISR = pick(rand, 2, 3), 1
		p.layout.Settings = append(p.layout.Settings, "log.cleaner.backoff.ms=300")
	case 17: // files that change while their broker is down
		p.faults, p.maxFaults, p.pause = []string{pick(rand, "kill all and cut a log", "move a log by hand")}, 3, 200*time.Millisecond
		if p.faults[0] == "move a log by hand" {
			p.replicas, p.layout.Settings = pick(rand, 1, p.replicas), append(p.layout.Settings, recipe[:2]...)
		}
	case 18: // damage that no replica can repair
		p.faults, p.replicas = []string{"damage the offsets", "damage a segment"}, 1
	case 19: // failed directories
		if drawDirectoryFaults(rand, p) {
			return
		}
	default:
		p.faults = []string{pick(rand, composedFaults...).name}
	}
	for range pick(rand, 0, 0, 0, 1, 2, 4) {
		p.faults = append(p.faults, pick(rand, composedFaults...).name)
	}
}

func (r *composedRun) inject(f composedFault, m *Member, l *partitionLedger) {
	r.Count(f.name)
	r.mayLookSick = r.mayLookSick || !f.isHealthy
	r.history = append(r.history, fmt.Sprintf("%s %s %s/%d;", r.Now().Round(time.Millisecond), f.name, m.Name, l.index))
	f.inject(r, m, l)
}

const longestFault = 12 * time.Second

func (r *composedRun) cutOneLink(m *Member, l *partitionLedger) {
	r.cutFrom(m, []*Member{r.drawVictim(l)})
}

func (r *composedRun) cutFrom(m *Member, others []*Member) {
	bothWays, d := r.Crashes.Chance(0.5), r.lastsUpTo(longestFault)
	for _, other := range others {
		if other == m {
			continue
		}
		if r.Cut(m.Name, other.Name); bothWays {
			r.Cut(other.Name, m.Name)
		}
		r.After(d, "heal", func() { r.Heal(m.Name, other.Name); r.Heal(other.Name, m.Name) })
	}
}

func (r *composedRun) stallConnections(m *Member, _ *partitionLedger) {
	for _, to := range r.Members {
		if r.Crashes.Chance(0.5) {
			r.Stall(m.Name, to.Name, 0.5, r.lastsUpTo(longestFault))
		}
	}
}

func (r *composedRun) degradeNetwork(*Member, *partitionLedger) {
	r.SetNetworkFaults(Patient(BadNetwork()))
	r.After(r.lastsUpTo(longestFault), "good network", func() { r.SetNetworkFaults(Patient(GoodNetwork())) })
}

func (r *composedRun) freeze(m *Member, _ *partitionLedger) {
	m.Machine.Freeze()
	r.After(r.lastsUpTo(longestFault), "thaw", m.Machine.Thaw)
}

func (r *composedRun) isServing(m *Member) bool { return m.Broker && m.Running && m.Machine.Alive() }

func (r *composedRun) hangDisk(m *Member, _ *partitionLedger) {
	if r.isServing(m) {
		r.After(r.lastsUpTo(longestFault), "end of the stall", stallDisk(m))
	}
}

func (r *composedRun) shutDown(m *Member, _ *partitionLedger) {
	if machine := m.Machine; m.Running && machine.Alive() {
		m.Running = false
		machine.Do("stop", func() { m.Node.Shutdown(func() { r.After(0, "stopped", machine.Kill) }) })
	}
}

// cutPower strikes at once, or in the middle of one of the member's next writes.
func (r *composedRun) cutPower(m *Member, _ *partitionLedger) {
	if r.Crashes.Chance(0.5) {
		m.Machine.Crash()
		return
	}
	m.Machine.CrashAfter(1 + r.Crashes.IntN(pick(r.Crashes, 10, 300)))
}

// stopOrStart starts a member that is down. It stops any other until that happens, or until the round ends.
func (r *composedRun) stopOrStart(m *Member, _ *partitionLedger) {
	if _, isDown := r.restartAt[m]; isDown {
		r.restartAt[m] = 0
		return
	}
	pick(r.Crashes, m.Machine.Kill, m.Machine.Reboot, m.Machine.Reboot, m.Machine.Crash)()
	r.onStop(m)
	r.restartAt[m] = r.Now() + time.Hour
}

func (r *composedRun) stopAll(*Member, *partitionLedger) {
	for _, m := range r.Members {
		pick(r.Crashes, m.Machine.Kill, m.Machine.Reboot, m.Machine.Crash)()
	}
}

// replaceDisks gives a broker empty directories.
func (r *composedRun) replaceDisks(m *Member, _ *partitionLedger) {
	if m.Controller {
		return
	}
	r.Kill(m)
	delete(r.restartAt, m)
	r.Fail(formatNewDisks(r.Cluster, m))
	r.Kill(m)
	r.loseDisks(m)
}

// formatNewDisks boots the machine of a broker that is down, and gives it empty directories.
func formatNewDisks(c *Cluster, m *Member) (err error) {
	m.Machine = m.Machine.Restart()
	fs, done := m.Machine.FS(), false
	m.Machine.Do("replace the disks", func() {
		for _, dir := range m.Config.LogDirs {
			err = errors.Join(err, fs.RemoveAll(dir), fs.MkdirAll(dir, 0o755))
		}
		_, formatErr := format.Format(fs, m.Machine.Rand(), format.Options{Config: m.Config, ClusterID: ClusterID, Now: m.Machine.Now(), NoInitialControllers: true})
		err = errors.Join(err, formatErr, fs.SyncDir("/"))
		done = true
	})
	c.RunUntil(time.Second, func() bool { return done })
	return err
}

// loseDisks excuses what only one broker had. That includes the knowledge of a deletion.
func (r *composedRun) loseDisks(m *Member) {
	for _, l := range r.allLedgers() {
		l.lostDisks++
		l.deletedTo, l.harmed[m] = 0, true
	}
	r.excuseDestroyed()
}

// unregister tells the controller that a broker is gone for good. It returns all the same.
func (r *composedRun) unregister(m *Member, _ *partitionLedger) {
	if m.Controller {
		return
	}
	r.Kill(m)
	r.restartAt[m], r.unregistered[m] = r.Now()+6*time.Second+r.lastsUpTo(r.downFor), true
	r.loseDisks(m)
	r.administer(r.Broker(m.ID%int32(len(r.Brokers()))+1), 0, &protocol.UnregisterBrokerRequest{BrokerId: m.ID})
}

// moveLog moves a replica to the broker's other directory, and often cuts the power meanwhile.
func (r *composedRun) moveLog(m *Member, l *partitionLedger) {
	if !r.isServing(m) {
		return
	}
	target := FirstDir
	if log := m.Node.Logs().Log(l.name()); log != nil && strings.HasPrefix(log.Dir(), FirstDir) {
		target = SecondDir
	}
	r.moveLogTo(m, l, target)
	if r.Crashes.Chance(0.6) {
		m.Machine.CrashAfter(1 + r.Crashes.IntN(300))
	}
}

func (r *composedRun) moveLogTo(m *Member, l *partitionLedger, dir string) {
	r.administer(m, 2, &protocol.AlterReplicaLogDirsRequest{Dirs: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDir{{
		Path: dir, Topics: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDirTopic{{Name: l.topic, Partitions: []int32{l.index}}},
	}}})
}

// askForHandover does what a broker does for a damaged replica or a full disk.
func (r *composedRun) askForHandover(m *Member, l *partitionLedger) {
	if t := r.newest().Topics.ByName(l.topic); r.isServing(m) && t != nil {
		reporter := m.Node.Reporter()
		reporter.HandOver(t.ID, l.index)
		r.After(r.lastsUpTo(longestFault), "cancel the handover", func() { reporter.CancelHandOver(t.ID, l.index) })
	}
}

// reassignAtRandom replaces a replica, adds one, or moves the partition to any brokers.
func (r *composedRun) reassignAtRandom(m *Member, l *partitionLedger) {
	p := r.state(l)
	var target []int32
	if r.Crashes.Chance(0.7) {
		target = slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == m.ID && r.Crashes.Chance(0.8) })
	}
	for range pick(r.Crashes, 1, 1, 2) {
		if id := pick(r.Crashes, r.Brokers()...).ID; !slices.Contains(target, id) {
			target = append(target, id)
		}
	}
	// A reassignment with nothing left to copy completes at once, and may replace the leader.
	if !slices.ContainsFunc(target, func(id int32) bool { return !p.HasReplica(id) }) || l.reassignments > 0 {
		r.forcedChange = true
	}
	l.reassignments++
	r.reassign(l, target)
}

// deleteAtRandom deletes some of the committed records, or all.
func (r *composedRun) deleteAtRandom(_ *Member, l *partitionLedger) {
	if p := r.leaderReplica(l); p != nil && !r.plan.compacted {
		end := p.HighWatermark()
		r.deleteRecords(l, r.Broker(r.state(l).Leader), pick(r.Crashes, end, end, int64(r.Crashes.IntN(int(end)+1))))
	}
}

func (r *composedRun) leaderReplica(l *partitionLedger) *replica.Partition {
	if p := r.state(l); p.HasLeader() && r.isServing(r.Broker(p.Leader)) {
		if leader, err := r.Broker(p.Leader).Node.Replicas().Partition(l.name()); err == nil && leader.IsLeader() {
			return leader
		}
	}
	return nil
}

func (r *composedRun) burstAtRandom(_ *Member, l *partitionLedger) {
	r.burst(l, 10+r.Crashes.IntN(30), min(r.plan.segmentBytes/3, 10_000))
	r.lastsUpTo(longestFault)
}

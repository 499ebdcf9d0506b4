package demotion

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
)

// A symptom that has lasted for suspectAfter makes a broker look sick, which keeps work from moving to
// it. One that has lasted for sickAfter is a reason to demote it.
const (
	suspectAfter = time.Second
	sickAfter    = 3 * time.Second
)

// These bound the waits on a sound disk, in writes of a checkpoint file, which take two fsyncs each. An append that
// rolls takes several fsyncs, and the end of a move between directories blocks a partition's fetches for many.
const checkpointsPerAppend, checkpointsPerMove = 3, 10

// minWitnesses keeps one broker with a broken network from getting the leaders demoted.
const minWitnesses = 2

// Broker is an unfenced broker that is not shutting down.
type Broker struct {
	ID     int32
	Epoch  int64
	Health protocol.BrokerHealth // the zero value without a recent report
	// LastHeartbeat and ReportedAt are monotonic times.
	LastHeartbeat, ReportedAt time.Duration
}

// Diagnosis is what the reports say about one broker that looks sick.
type Diagnosis struct {
	// Reason is why the broker should be demoted. It is empty if the evidence does not suffice.
	Reason string
	// Unreachable is set if the only evidence is that followers get no response.
	Unreachable bool
	// ReportedAt is when the oldest of the followers' reports arrived, if Unreachable is set.
	ReportedAt time.Duration
	// MayBeShared is set if another broker's disk is as slow, so the idle brokers' disks may be too.
	MayBeShared bool
}

// Diagnose returns a diagnosis for each broker that looks sick. No diagnosis has a Reason if half of
// the brokers look sick, because the cause is then likely to be one that they share. followers returns
// the number of brokers that follow a leader.
func Diagnose(brokers []Broker, followers func(leader int32) int) map[int32]Diagnosis {
	sick := map[int32]Diagnosis{}
	for _, b := range brokers {
		if d, ok := diagnoseDisk(b, brokers); ok {
			sick[b.ID] = d
		} else if d, ok := diagnoseSilence(b, brokers, followers); ok {
			sick[b.ID] = d
		} else if max(b.Health.Stall, b.Health.WorstStall) >= suspectAfter {
			sick[b.ID] = Diagnosis{}
		}
	}
	if 2*len(sick) >= len(brokers) {
		for id := range sick {
			sick[id] = Diagnosis{}
		}
	}
	return sick
}

// diagnoseDisk reports whether a broker's appends wait for longer than the other brokers' disks would make them.
func diagnoseDisk(b Broker, brokers []Broker) (d Diagnosis, isSick bool) {
	var wait time.Duration
	switch h := &b.Health; {
	case h.Stall >= sickAfter:
		d.Reason = "an append to its disk hangs"
		wait = h.Stall
	case h.SlowDisk:
		d.Reason = "appends to its disk are very slow"
		wait = h.WorstStall
	default:
		return Diagnosis{}, false
	}
	others := countSlowDisks(b, wait/checkpointsPerAppend, brokers)
	d.MayBeShared = others > 0
	areMostSlow := 2*others > len(brokers)-1 // the wait would then move with the work
	return d, !areMostSlow
}

// countSlowDisks counts the brokers, other than the one that waits, that take longer than the given time for a checkpoint.
func countSlowDisks(waiter Broker, checkpoint time.Duration, brokers []Broker) (others int) {
	checkpoint = max(checkpoint, waiter.Health.SlowCheckpoint/2) // a merely busy disk does not excuse a much slower one
	for _, b := range brokers {
		if b.ID != waiter.ID && b.Health.SlowCheckpoint > checkpoint {
			others++
		}
	}
	return others
}

// diagnoseSilence reports whether most of a leader's followers get no response from it.
func diagnoseSilence(leader Broker, brokers []Broker, followers func(leader int32) int) (d Diagnosis, looksSick bool) {
	var witnesses []int32 // have waited for sickAfter
	waiting := 0
	for _, b := range brokers {
		i := slices.IndexFunc(b.Health.SilentLeaders, func(l protocol.SilentLeader) bool { return l.Broker == leader.ID })
		if i < 0 || b.ID == leader.ID || b.Health.SilentLeaders[i].Overdue < suspectAfter {
			continue
		}
		waiting++
		overdue := b.Health.SilentLeaders[i].Overdue
		others := countSlowDisks(leader, overdue/checkpointsPerMove, brokers)
		areHalfSlow := others > 0 && 2*(others+1) >= len(brokers)
		mayBeMoving := areHalfSlow && leader.Health.SlowCheckpoint > 0
		if overdue >= sickAfter && !mayBeMoving {
			if len(witnesses) == 0 || b.ReportedAt < d.ReportedAt {
				d.ReportedAt = b.ReportedAt
			}
			witnesses = append(witnesses, b.ID)
		}
	}
	if waiting < minWitnesses {
		return Diagnosis{}, false
	}
	total := followers(leader.ID)
	d.Unreachable = true
	if len(witnesses) >= minWitnesses && 2*len(witnesses) > total {
		d.Reason = fmt.Sprintf("brokers %v get no response to their fetches from it", witnesses)
	}
	return d, 2*waiting > total
}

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
}

// Diagnose returns a diagnosis for each broker that looks sick. No diagnosis has a Reason if half of
// the brokers look sick, because the cause is then likely to be one that they share. followers returns
// the number of brokers that follow a leader.
func Diagnose(brokers []Broker, followers func(leader int32) int) map[int32]Diagnosis {
	sick := map[int32]Diagnosis{}
	for _, b := range brokers {
		switch h := &b.Health; {
		case h.Stall >= sickAfter:
			sick[b.ID] = Diagnosis{Reason: "an append to its disk hangs"}
		case h.SlowDisk:
			sick[b.ID] = Diagnosis{Reason: "appends to its disk are very slow"}
		default:
			if d, ok := diagnoseSilence(b.ID, brokers, followers); ok {
				sick[b.ID] = d
			} else if max(h.Stall, h.WorstStall) >= suspectAfter {
				sick[b.ID] = Diagnosis{}
			}
		}
	}
	if 2*len(sick) >= len(brokers) {
		for id := range sick {
			sick[id] = Diagnosis{}
		}
	}
	return sick
}

// diagnoseSilence reports whether most of a leader's followers get no response from it.
func diagnoseSilence(leader int32, brokers []Broker, followers func(leader int32) int) (d Diagnosis, looksSick bool) {
	var witnesses []int32 // have waited for sickAfter
	waiting := 0
	for _, b := range brokers {
		i := slices.IndexFunc(b.Health.SilentLeaders, func(l protocol.SilentLeader) bool { return l.Broker == leader })
		if i < 0 || b.ID == leader || b.Health.SilentLeaders[i].Overdue < suspectAfter {
			continue
		}
		waiting++
		if b.Health.SilentLeaders[i].Overdue >= sickAfter {
			if len(witnesses) == 0 || b.ReportedAt < d.ReportedAt {
				d.ReportedAt = b.ReportedAt
			}
			witnesses = append(witnesses, b.ID)
		}
	}
	if waiting < minWitnesses {
		return Diagnosis{}, false
	}
	total := followers(leader)
	d.Unreachable = true
	if len(witnesses) >= minWitnesses && 2*len(witnesses) > total {
		d.Reason = fmt.Sprintf("brokers %v get no response to their fetches from it", witnesses)
	}
	return d, 2*waiting > total
}

package demotion

import (
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
)

const (
	// reportLifetime is how long a report counts. A broker repeats its report twice a second for as
	// long as it sees something wrong.
	reportLifetime = 2 * time.Second
	// confirmAfter is how long a diagnosis must hold before it becomes a verdict. In that time the
	// reports of the other brokers arrive, also at a controller that has just become active.
	confirmAfter = time.Second
	// confirmSharedAfter takes its place for a slowness that all disks may share. An idle broker writes a
	// checkpoint, and so measures its disk, once a minute.
	confirmSharedAfter = 70 * time.Second
	// A verdict outlasts its evidence by verdictHold, so that it does not flap.
	verdictHold = 5 * time.Second
	// After a verdict, other replicas are preferred as leaders. This probation doubles with each
	// verdict, and starts again from minProbation once a broker has been well for maxProbation.
	minProbation, maxProbation = time.Minute, time.Hour
	// The pause between two resignations of one controller doubles in the same way.
	minResignPause, maxResignPause = 10 * time.Second, 5 * time.Minute
)

// Judge turns the reports that the active controller receives into verdicts. All times are monotonic.
type Judge struct {
	reports map[int32]report
	cases   map[int32]*brokerCase

	cutOffSince  time.Duration // since when most brokers have been unable to reach this controller, or 0
	resignations backoff
}

type report struct {
	epoch  int64
	health protocol.BrokerHealth
	at     time.Duration
}

// brokerCase is the history of one broker incarnation that has looked sick.
type brokerCase struct {
	epoch int64
	// silentSince is when its followers were first found to get no response, and aliveAt when it was
	// first found to have sent a heartbeat after that. diagnosedAt is since when the evidence has
	// sufficed. Each is 0 otherwise.
	silentSince, aliveAt, diagnosedAt time.Duration

	verdict      Verdict
	verdictUntil time.Duration // 0 unless the broker is demoted
	probation    backoff
}

// backoff is a period that doubles each time it is started again soon after its end.
type backoff struct{ length, until time.Duration }

func (b *backoff) start(now, shortest, longest time.Duration) {
	if now > b.until+longest {
		b.length = 0
	}
	b.length = min(max(2*b.length, shortest), longest)
	b.until = now + b.length
}

// Verdict demotes a broker.
type Verdict struct {
	Reason string
	// Unreachable is set if the broker's followers get no response from it.
	Unreachable bool
}

// Verdicts is the state of all brokers that are not known to be well.
type Verdicts struct {
	Demoted map[int32]Verdict
	// Suspect holds the brokers that look sick, which must not take over work. OnProbation holds the
	// brokers that were demoted recently.
	Suspect, OnProbation map[int32]bool
}

// NewJudge returns a Judge without reports.
func NewJudge() *Judge { return &Judge{reports: map[int32]report{}, cases: map[int32]*brokerCase{}} }

// Reset forgets everything about the brokers. The pause between resignations keeps running.
func (j *Judge) Reset() {
	clear(j.reports)
	clear(j.cases)
	j.cutOffSince = 0
}

// Report stores the report of a registered broker incarnation.
func (j *Judge) Report(broker int32, epoch int64, health protocol.BrokerHealth, now time.Duration) {
	j.reports[broker] = report{epoch, health, now}
}

// Health returns the recent report of a broker incarnation and the time of its arrival, or zero values.
func (j *Judge) Health(broker int32, epoch int64) (protocol.BrokerHealth, time.Duration) {
	if r, ok := j.reports[broker]; ok && r.epoch == epoch {
		return r.health, r.at
	}
	return protocol.BrokerHealth{}, 0
}

// Expire drops the reports that are no longer recent.
func (j *Judge) Expire(now time.Duration) {
	maps.DeleteFunc(j.reports, func(_ int32, r report) bool { return now-r.at > reportLifetime })
}

// HasReports reports whether any broker has reported recently.
func (j *Judge) HasReports() bool { return len(j.reports) > 0 }

// Update diagnoses the brokers and returns the verdicts in force. The caller repeats it for as long
// as there are reports or verdicts. followers is as in Diagnose.
func (j *Judge) Update(brokers []Broker, followers func(leader int32) int, now time.Duration) Verdicts {
	v := Verdicts{Demoted: map[int32]Verdict{}, Suspect: map[int32]bool{}, OnProbation: map[int32]bool{}}
	diagnoses := Diagnose(brokers, followers)
	for id, c := range j.cases {
		i := slices.IndexFunc(brokers, func(b Broker) bool { return b.ID == id })
		if i < 0 || brokers[i].Epoch != c.epoch {
			delete(j.cases, id) // fencing has taken over, or the broker has restarted
		}
	}
	for _, b := range brokers {
		d, looksSick := diagnoses[b.ID]
		c := j.cases[b.ID]
		if c == nil && !looksSick {
			continue
		}
		if c == nil {
			c = &brokerCase{epoch: b.Epoch}
			j.cases[b.ID] = c
		}
		if c.confirm(b, d, now) {
			c.verdict, c.verdictUntil = Verdict{d.Reason, d.Unreachable}, now+verdictHold
		}
		if c.verdictUntil != 0 && (now >= c.verdictUntil || 2*len(diagnoses) >= len(brokers)) {
			c.verdictUntil = 0
			c.probation.start(now, minProbation, maxProbation)
		}
		if looksSick {
			v.Suspect[b.ID] = true
		}
		if c.verdictUntil != 0 {
			v.Demoted[b.ID] = c.verdict
		} else if now < c.probation.until {
			v.OnProbation[b.ID] = true
		}
	}
	return v
}

// confirm reports whether a diagnosis has held for long enough to be a verdict.
func (c *brokerCase) confirm(b Broker, d Diagnosis, now time.Duration) bool {
	// A leader that has died or was paused is silent too, and is left to its session. So it must have
	// sent a heartbeat during its silence, and its followers must still complain some time after that.
	switch {
	case !d.Unreachable:
		c.silentSince, c.aliveAt = 0, 0
	case c.silentSince == 0:
		c.silentSince = now
	case c.aliveAt == 0 && b.LastHeartbeat > c.silentSince:
		c.aliveAt = now
	}
	if d.Reason == "" {
		c.diagnosedAt = 0
		return false
	}
	if c.diagnosedAt == 0 {
		c.diagnosedAt = now
	}
	if d.Unreachable && (c.aliveAt == 0 || d.ReportedAt < c.aliveAt+confirmAfter) {
		return false
	}
	if d.MayBeShared {
		return now-c.diagnosedAt >= confirmSharedAfter
	}
	return now-c.diagnosedAt >= confirmAfter
}

// ShouldResign reports whether the active controller should resign, given how many brokers cannot
// reach it although they reach a standby, and how many brokers there are. A true result starts the
// pause before the next one.
func (j *Judge) ShouldResign(cutOff, brokers int, now time.Duration) bool {
	if 2*cutOff <= brokers {
		j.cutOffSince = 0
		return false
	}
	if j.cutOffSince == 0 {
		j.cutOffSince = now
	}
	if now-j.cutOffSince < confirmAfter/2 || now < j.resignations.until {
		return false
	}
	j.resignations.start(now, minResignPause, maxResignPause)
	return true
}

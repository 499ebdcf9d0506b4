package requesttest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
)

// Check describes a coordinator to the two checks.
type Check struct {
	Start func(*Rig) Subject
	// Surroundings names the fields of the state that are no part of it, such as a logger, or an index
	// that is built on demand.
	Surroundings []string
	// Volatile names the fields of the state and of responses that may depend on more than the order of
	// the requests, such as a cache.
	Volatile []string
	// RenewSessions are the refusals that follow the check of the sender. Such a request shows that its
	// sender is alive, so it may change timers and volatile fields.
	RenewSessions []*kerr.Error
	// IsSignal, which may be nil, reports whether an error code is a step of the protocol and no refusal.
	IsSignal func(c Call, code int16) bool
	// TakesPartInLater, which may be nil, reports whether later requests are meant to decide a waiting one.
	TakesPartInLater func(Call) bool
}

var moreSeeds = flag.Int("request-seeds", 1, "multiplies the seeds of the checks of refused and overlapping requests")

func seedRange(seeds int) uint64 { return uint64(seeds * *moreSeeds) }

// step is a part of a history: time passes, and then a request comes.
type step struct {
	elapse time.Duration
	call   Call
}

type history []step

func (h history) String() string {
	var out strings.Builder
	for _, s := range h {
		fmt.Fprintf(&out, "after %v: %v\n", s.elapse, s.call)
	}
	return out.String()
}

// replay starts a coordinator and plays a history.
func (c Check) replay(h history) *Rig {
	r := &Rig{World: sim.NewWorld(1, sim.Options{SchedulingDelay: time.Microsecond}), volatile: c.Volatile}
	r.Node = r.World.NewNode("n")
	r.subject = c.Start(r)
	for _, s := range h {
		r.World.RunFor(s.elapse)
		r.send(s.call)
	}
	return r
}

// nextStep lets the time of a random step pass, and returns the step.
func (r *Rig) nextStep(random *rand.Rand) step {
	elapse := Pick(random, 0, 0, 0, 0, time.Second, 3*time.Second)
	r.World.RunFor(elapse)
	return step{elapse, r.subject.Next(random)}
}

func (c Check) wholeState(r *Rig) []string {
	return dumper{skipped: c.Surroundings}.dump(r.subject.State)
}

func (c Check) lastingState(r *Rig) []string {
	return dumper{skipped: slices.Concat(c.Surroundings, c.Volatile), skipsTimers: true}.dump(r.subject.State)
}

func (c Check) isRefused(a *answer) bool {
	return a.refusal != 0 && (c.IsSignal == nil || !c.IsSignal(a.call, a.refusal))
}

// Refusals plays random histories, in which the log refuses some writes. A refused request must write nothing,
// and must change no field and no timer. Each of the named errors must occur.
func (c Check) Refusals(t *testing.T, seeds int, mustOccur ...*kerr.Error) {
	t.Helper()
	seen := map[int16]bool{}
	for seed := range seedRange(seeds) {
		random, r := rand.New(rand.NewPCG(seed, 1)), c.replay(nil)
		var h history
		for range 40 {
			h = append(h, r.nextStep(random))
			a, change := c.sendAndCompare(r, h[len(h)-1].call, random.IntN(8) == 0)
			if change != "" {
				t.Fatalf("seed %d: %s was refused with %s, but has changed the state:\n%s%v", seed, a.call.Name(), kerr.Name(a.refusal), change, h)
			}
			seen[a.refusal] = true
		}
	}
	for _, err := range mustOccur {
		if !seen[err.Code] {
			t.Errorf("inconclusive: no request was refused with %s", err.Name)
		}
	}
}

// sendAndCompare sends a request, and returns what it has changed if it was refused.
func (c Check) sendAndCompare(r *Rig, call Call, logRefuses bool) (a *answer, change string) {
	if logRefuses {
		r.log().Refuse(kerr.NotEnoughReplicas)
		defer r.log().Refuse(nil)
	}
	whole, lasting := c.wholeState(r), c.lastingState(r)
	end := r.log().EndOffset()
	a = r.send(call)
	if !c.isRefused(a) {
		return a, ""
	}
	if slices.ContainsFunc(c.RenewSessions, func(err *kerr.Error) bool { return err.Code == a.refusal }) {
		change = difference(lasting, c.lastingState(r))
	} else {
		change = difference(whole, c.wholeState(r))
	}
	if written := r.log().EndOffset() - end; written > 0 {
		change += fmt.Sprintf("%d records were written\n", written)
	}
	return a, change
}

// Overlaps plays random histories. It pairs each request that waits with another random one, and sends each of
// the two at every point at which the other one waits.
func (c Check) Overlaps(t *testing.T, seeds int) {
	t.Helper()
	pairs := 0
	for seed := range seedRange(seeds) {
		random, r := rand.New(rand.NewPCG(seed, 2)), c.replay(nil)
		r.pause()
		var h history
		for range 16 {
			next := r.nextStep(random)
			other := r.subject.Next(random)
			if sent := r.send(next.call); sent.responses == 0 && r.isWaiting() {
				pairs++
				if problem := c.checkPair(h, next, other); problem != "" {
					t.Fatalf("seed %d: %s", seed, problem)
				}
			}
			r.finish()
			h = append(h, next)
		}
	}
	if pairs < seeds {
		t.Errorf("inconclusive: only %d requests have waited in %d seeds", pairs, seeds)
	}
}

// checkPair describes an overlap of two requests whose outcome no serial order has, if there is one.
func (c Check) checkPair(h history, a step, b Call) (problem string) {
	overlapping, serial := c.outcomes(h, a.elapse, [2]Call{a.call, b})
	for _, o := range overlapping {
		if !slices.ContainsFunc(serial, func(s []string) bool { return slices.Equal(s, o) }) {
			return fmt.Sprintf("%s and %s overlap, with a result that neither order has\n%sa: %v\nb: %v\n%s",
				a.call.Name(), b.Name(), h, a.call, b, differences(serial, o))
		}
	}
	return ""
}

func differences(serial [][]string, overlapping []string) (text string) {
	for i, s := range serial {
		text += fmt.Sprintf("against order %d:\n%s", i+1, difference(s, overlapping))
	}
	return text
}

// outcomes plays all ways in which two requests can follow a history. A way is serial if the earlier request
// had its response, or waited only for other clients, when the later one was sent.
func (c Check) outcomes(h history, elapse time.Duration, calls [2]Call) (overlapping, serial [][]string) {
	for first := range calls {
		for waits, isLast := 0, false; !isLast; waits++ {
			r := c.replay(h)
			r.World.RunFor(elapse)
			r.pause()
			var answers [2]*answer
			answers[first] = r.send(calls[first])
			for range waits {
				r.advance()
			}
			isLast = !r.isWaiting()
			isSerial := isLast || answers[first].responses > 0
			answers[1-first] = r.send(calls[1-first])
			switch outcome := c.outcome(r, answers); {
			case isSerial:
				serial = append(serial, outcome)
			case answers[first].refusal == kerr.FencedInstanceId.Code: // a static member's successor ends its wait
			case c.TakesPartInLater == nil || !c.TakesPartInLater(calls[first]):
				overlapping = append(overlapping, outcome)
			}
		}
	}
	return overlapping, serial
}

var comeBackLater = []int16{kerr.CoordinatorLoadInProgress.Code, kerr.ConcurrentTransactions.Code, kerr.RebalanceInProgress.Code}

// outcome lets two requests end, and returns their responses and the state. A request that was told to come
// back later does so, as a client would.
func (c Check) outcome(r *Rig, answers [2]*answer) (lines []string) {
	r.finish()
	for i, a := range answers {
		if slices.Contains(comeBackLater, a.refusal) {
			answers[i] = r.send(a.call)
			r.finish()
		}
	}
	for i, a := range answers {
		name := "response to " + "ab"[i:i+1]
		lines = append(lines, fmt.Sprint(name, " came ", a.responses, " times"))
		for _, field := range a.fields {
			lines = append(lines, name+field)
		}
	}
	return slices.Sorted(slices.Values(append(lines, c.lastingState(r)...)))
}

package diagnosis

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

var noon = time.Unix(1_800_000_000, 0)

// failures returns the row of a client that has failed every few seconds, from some seconds ago until some seconds ago.
func failures(c condition.Case, from, until, every int) condition.Refusal {
	n := int64((from-until)/every + 1)
	ago := func(seconds int) time.Time { return noon.Add(-time.Duration(seconds) * time.Second) }
	return condition.Refusal{Case: c, Request: "Produce", Count: n, Occasions: n, First: ago(from), Last: ago(until)}
}

// observing returns an observation in which each of some nodes has the same rows.
func observing(nodes int32, rows ...condition.Refusal) *Observation {
	o := new(Observation)
	for id := range nodes {
		o.Nodes = append(o.Nodes, Node{ID: id + 1, Report: &condition.Report{Time: noon, Clients: &condition.Clients{Refusals: rows}}})
	}
	return o
}

func expectText(t *testing.T, o *Observation, pattern string) (text string) {
	t.Helper()
	all, summary := o.Diagnose()
	text = fmt.Sprintln(summary.Troubles)
	for _, f := range all {
		text += fmt.Sprintln(f.Severity, f.Title, f.Evidence, f.Remedies)
	}
	if !regexp.MustCompile(pattern).MatchString(text) {
		t.Errorf("want %s, got:\n%s", pattern, text)
	}
	return text
}

func TestOngoingFailuresComeBeforePastOnes(t *testing.T) {
	tooLarge := func(client string) condition.Case {
		return condition.Case{Reason: "MESSAGE_TOO_LARGE", Client: client, Topic: "orders"}
	}
	expectText(t, observing(3, failures(tooLarge("app-1"), 30, 30, 1), failures(tooLarge("repaired"), 200, 60, 1), failures(tooLarge("app-2"), 70, 0, 1)),
		`^\[1 application is failing\]\nfailing Client "app-2" keeps failing: MESSAGE_TOO_LARGE for topic "orders" \[213 times, first 1m10s ago and last 0s ago.*\n`+
			`note Client "app-1" has failed earlier.*\nnote Client "repaired" has failed earlier.*\n$`)
}

func TestWhatCountsAsOngoing(t *testing.T) {
	c := condition.Case{Reason: condition.FailedLogin, Claimed: "shop"}
	for name, test := range map[string]struct {
		row  condition.Refusal
		want int
	}{
		"one attempt on three nodes":      {failures(c, 0, 0, 1), 0},
		"two attempts":                    {failures(c, 20, 0, 20), 0},
		"a burst":                         {failures(c, 3, 0, 1), 0},
		"librdkafka's longest backoff":    {failures(c, 72, 12, 10), 1},
		"a job that runs every minute":    {failures(c, 230, 50, 60), 1},
		"a fault that was just repaired":  {failures(c, 300, 20, 1), 0},
		"a job that has missed two turns": {failures(c, 310, 130, 60), 0},
	} {
		if _, summary := observing(3, test.row).Diagnose(); summary.FailingApplications != test.want {
			t.Errorf("%s: %d applications fail", name, summary.FailingApplications)
		}
	}
}

func TestACrashLoopWithNewIDsIsOneApplication(t *testing.T) {
	var rows []condition.Refusal
	for i := range 5 {
		id := fmt.Sprintf("app-%08x-aaaa-bbbb-cccc-0123456789ab-consumer", 0xa0000000+i)
		rows = append(rows, failures(condition.Case{Reason: "GROUP_AUTHORIZATION_FAILED", Client: id, Group: "g"}, 10*i, 10*i, 1))
	}
	expectText(t, observing(1, rows...), `^\[1 application is failing\]\nfailing .* and 2 more keeps failing.*\n$`)
}

func TestACauseComesBeforeItsConsequences(t *testing.T) {
	throttled := failures(condition.Case{Reason: condition.Throttled, Client: "shop"}, 70, 2, 4)
	throttled.Delay = 4 * time.Second
	epoch := failures(condition.Case{Reason: "INVALID_PRODUCER_EPOCH", Client: "shop", Topic: "orders"}, 60, 0, 10)
	expectText(t, observing(1, throttled), `^\[a quota slows some clients\]\nnote A quota slows client "shop".*\n$`)
	for _, text := range []string{
		expectText(t, observing(1, epoch, throttled), `^\[1 application is failing\]\nfailing A quota slows client "shop".*as a result, INVALID_PRODUCER_EPOCH.*\n$`),
		expectText(t, observing(1, epoch), `timed out`),
	} {
		if strings.Contains(text, "transaction") {
			t.Errorf("a producer without a transactional id gets advice about transactions:\n%s", text)
		}
	}
	lifted := failures(condition.Case{Reason: condition.Throttled, Client: "shop"}, 200, 100, 10)
	lifted.Delay = 10 * time.Minute
	expectText(t, observing(1, lifted), `^\[\]\nnote A quota has slowed client "shop" earlier`)
	fenced := failures(condition.Case{Reason: "PRODUCER_FENCED", Client: "p", TransactionalID: "pay"}, 60, 0, 10)
	timedOut := failures(condition.Case{Reason: condition.TransactionTimedOut, TransactionalID: "pay"}, 55, 5, 10)
	expectText(t, observing(1, fenced, timedOut), `^.*\nfailing The producer "pay" keeps failing: its transactions time out.*as a result, PRODUCER_FENCED.*\n$`)
}

func TestTheFirstLineCountsWhatTheListLeavesOut(t *testing.T) {
	var rows []condition.Refusal
	for i := range 28 {
		rows = append(rows, failures(condition.Case{Reason: "INVALID_RECORD", User: fmt.Sprint("User:", i)}, 60, 0, 1))
	}
	expectText(t, observing(1, rows...), `^\[28 applications are failing\]\n(failing .*\n){20}note The list leaves out the details of 8 further findings.* keeps failing`)
}

func TestAListenerFailsOnlyBesideSiblingsThatWork(t *testing.T) {
	for name, c := range map[string]struct {
		own, host string
		failing   int
		isGap     bool
	}{
		"one of three":                   {"kafka:9092", "public", 1, false},
		"two of three":                   {"kafka:9092", "public", 2, true},
		"all":                            {"kafka:9092", "public", 3, true},
		"ports of a container's host":    {"kafka:9092", "localhost", 1, true},
		"a whole cluster on one machine": {"127.0.0.1:9092", "localhost", 1, false},
	} {
		o := &Observation{Listeners: []Listener{{Name: "APPS"}}}
		for i := range 3 {
			a := Attempt{Endpoint: condition.Endpoint{Broker: int32(i), Address: fmt.Sprint(c.host, ":", 9100+i)}}
			if i < c.failing {
				a.Failure = &Failure{Step: Connection}
			}
			o.Listeners[0].Attempts = append(o.Listeners[0].Attempts, a)
			o.Nodes = append(o.Nodes, Node{ID: int32(i), Address: c.own})
		}
		if gap, found := o.Gap(o.Listeners[0]), o.listenerFindings(); (gap != "") != c.isGap || (found == nil) != c.isGap {
			t.Errorf("%s: the gap is %q, and the findings are %v", name, gap, found)
		}
	}
}

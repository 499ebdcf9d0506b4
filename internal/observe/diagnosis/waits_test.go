package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

func TestAFindingNamesWhatAGroupWaitsFor(t *testing.T) {
	hung := condition.Owner{Member: "m-1", Client: "shop", Host: "/10.0.0.7"}
	for want, w := range map[string]condition.Wait{
		`1m0s for member "m-1" of client "shop" at 10.0.0.7 to join the rebalance; that wait times out within 4m0s`: {
			For: condition.AwaitsJoin, Member: hung, Left: 4 * time.Minute,
		},
		"for a member to give up partitions": {For: condition.AwaitsRevocation},
		`for the transaction of "pay-1"`:     {For: condition.AwaitsTransaction, Transaction: &condition.Transaction{ID: "pay-1"}},
		"for an open transaction":            {For: condition.AwaitsTransaction},
		"for the topics of its topology":     {For: condition.AwaitsTopics},
	} {
		w.Since = time.Minute
		o := Observation{Groups: []condition.GroupProgress{{ID: "g", KnowsWaits: true, Waits: []condition.Wait{w}}}}
		all := o.groupFindings(nil)
		if len(all) != 1 || all[0].Kind != groupWaiting || all[0].Command != nil || !strings.Contains(all[0].Evidence[0], want) {
			t.Errorf("want %s, got %+v", want, all)
		}
		o.Groups[0].Waits[0].Since--
		if all := o.groupFindings(nil); all != nil {
			t.Errorf("a shorter wait gives %+v", all)
		}
	}
}

func TestASkipIsOfferedOnlyWithoutAnotherCause(t *testing.T) {
	for name, c := range map[string]struct {
		refused                 condition.Case
		isOldRelease, isOffered bool
	}{
		"its fetches are refused":         {refused: condition.Case{Client: "shop", Address: "10.0.0.7", Topic: "orders"}},
		"its commits are refused":         {refused: condition.Case{Group: "g"}},
		"it is throttled":                 {refused: condition.Case{Client: "shop", Address: "10.0.0.7"}},
		"it is refused another topic":     {refused: condition.Case{Client: "shop", Address: "10.0.0.7", Topic: "audit"}, isOffered: true},
		"another client is refused":       {refused: condition.Case{Client: "crm", Address: "10.0.0.7", Topic: "orders"}, isOffered: true},
		"another group is refused":        {refused: condition.Case{Client: "shop", Address: "10.0.0.7", Group: "h"}, isOffered: true},
		"its coordinator reports no wait": {refused: condition.Case{Group: "h"}, isOldRelease: true},
	} {
		c.refused.Reason = "TOPIC_AUTHORIZATION_FAILED"
		stuck := condition.Backlog{Topic: "orders", IsStuck: true, Owner: condition.Owner{Member: "m-1", Client: "shop", Host: "/10.0.0.7"}}
		g := condition.GroupProgress{ID: "g", KnowsWaits: !c.isOldRelease, Backlogs: []condition.Backlog{stuck}}
		f := groupFinding(g, []*trouble{{isOngoing: true, rows: []Refusal{{Refusal: condition.Refusal{Case: c.refused}}}}})
		evidence := strings.Join(f.Evidence, "\n")
		namesCause := strings.Contains(evidence, "is being refused") || strings.Contains(evidence, unknownWaits)
		if (f.Command != nil) != c.isOffered || namesCause == c.isOffered {
			t.Errorf("%s: %+v", name, f)
		}
	}
}

func TestOfEarlierRefusalsOnlyAThrottlingRulesOutASkip(t *testing.T) {
	stuck := condition.Backlog{Topic: "orders", IsStuck: true, Owner: condition.Owner{Member: "m-1", Client: "shop", Host: "/10.0.0.7"}}
	g := condition.GroupProgress{ID: "g", KnowsWaits: true, Backlogs: []condition.Backlog{stuck}}
	for reason, isOffered := range map[condition.Reason]bool{condition.Throttled: false, "TOPIC_AUTHORIZATION_FAILED": true} {
		earlier := condition.Case{Reason: reason, Client: "shop", Address: "10.0.0.7"}
		if f := groupFinding(g, []*trouble{{rows: []Refusal{{Refusal: condition.Refusal{Case: earlier}}}}}); (f.Command != nil) != isOffered {
			t.Errorf("%s: %+v", reason, f)
		}
	}
}

func TestTheHeadlineNamesASingleGroupThatIsHeldUp(t *testing.T) {
	waits := []condition.Wait{{For: condition.AwaitsJoin, Since: time.Minute}}
	var o Observation
	for _, want := range []string{`group "g" is held up`, "2 groups are held up"} {
		o.Groups = append(o.Groups, condition.GroupProgress{ID: "g", Waits: waits})
		if got := summarize(o.groupFindings(nil)).Troubles; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

package inspect

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

func TestAGroupThatWaitsIsNotStuck(t *testing.T) {
	const long, short = 90 * time.Second, 45 * time.Second
	wait := func(member string, since time.Duration, holdsAll bool) condition.GroupProgress {
		return condition.GroupProgress{Waits: []condition.Wait{{Member: condition.Owner{Member: member}, Since: since, HoldsAll: holdsAll}}}
	}
	crashed := wait("owner", short, true)
	crashed.Waits[0].MayHaveCrashed = true
	for name, c := range map[string]struct {
		group   condition.GroupProgress
		isStuck bool
	}{
		"a rebalance waits for another member":        {wait("other", long, true), false},
		"it has done so for most of the time":         {wait("other", short, true), false},
		"it has only just begun to":                   {wait("other", 10*time.Second, true), true},
		"a rebalance waits for the owner":             {wait("owner", long, true), false},
		"the owner has crashed at the record again":   {crashed, true},
		"the owner hangs in a young rebalance":        {wait("owner", short, true), false},
		"it has stood still for a minute before that": {wait("owner", 30*time.Second, true), true},
		"it keeps a partition that it must give up":   {wait("owner", short, false), false},
		"a transaction has the offsets":               {wait("", long, true), false},
		"the owner is silent":                         {wait("owner", long, false), false},
		"another member is silent":                    {wait("other", long, false), true},
		"a long wait has just ended":                  {condition.GroupProgress{ResumedAgo: new(short)}, false},
		"it has ended a minute ago":                   {condition.GroupProgress{ResumedAgo: new(time.Minute)}, true},
	} {
		b := condition.Backlog{Topic: "t", Still: long, OwnerStill: long, Owner: condition.Owner{Member: "owner"}}
		c.group.Members = 2
		c.group.Backlogs = []condition.Backlog{b}
		if got := withAges(c.group, map[Place]backlog{placeOf(b): {Oldest: long, Stable: long}}, nil); got[0].IsStuck != c.isStuck {
			t.Errorf("%s: stuck is %v", name, got[0].IsStuck)
		}
	}
}

func TestWhichWaitsAReaderGets(t *testing.T) {
	g := condition.GroupProgress{GuardingTopics: []string{"orders", "secret"}, Backlogs: []condition.Backlog{{Owner: condition.Owner{Member: "1"}}}}
	for i := range 8 {
		g.Waits = append(g.Waits, condition.Wait{For: condition.AwaitsRevocation, Member: condition.Owner{Member: fmt.Sprint(i)}})
	}
	g.Waits[0].For = condition.AwaitsHeartbeat // no record waits for this member
	g.Waits[1].For = condition.AwaitsHeartbeat
	all, more := reportedWaits(g, nil, func(string) bool { return true })
	if len(all) != maxWaits || more != 2 || all[0].Member.Member != "1" {
		t.Errorf("got %+v and %d more", all, more)
	}
	all, _ = reportedWaits(g, nil, func(topic string) bool { return topic != "secret" })
	if len(all) != maxWaits || all[0].Member != (condition.Owner{}) {
		t.Errorf("a reader who may not see the members gets %+v", all)
	}
}

func TestHiddenMembersLeaveNoTraceInAGroupsProgress(t *testing.T) {
	owner := condition.Owner{Member: "secret", Client: "secret", Host: "secret"}
	g := condition.GroupProgress{
		LastReason: "member secret joined", Backlogs: []condition.Backlog{{Owner: owner}, {Owner: owner, IsStuck: true}},
		Waits: []condition.Wait{{Member: owner}}, Queue: &condition.Queue{Holds: []condition.Hold{{Worker: owner}}},
		Dropouts: []condition.Dropout{{Client: "secret", Address: "secret", Reason: "secret", Count: 2}},
	}
	hideMembers(&g)
	if text := fmt.Sprintf("%+v %+v", g, g.Queue); strings.Contains(text, "secret") || !g.Backlogs[1].IsStuck || g.Dropouts[0].Count != 2 {
		t.Error(text)
	}
}

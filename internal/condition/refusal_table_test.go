package condition

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func setAt() (*Set, *time.Time) {
	now := time.Unix(1_800_000_000, 0)
	return NewSet(func() time.Time { return now }), &now
}

func TestARowHasACountAndTimes(t *testing.T) {
	s, now := setAt()
	began := *now
	for range 3 {
		for range 10 {
			s.Refuse(Refusal{Case: Case{Reason: "MESSAGE_TOO_LARGE", Client: "shop", Topic: "orders"}})
		}
		*now = now.Add(2 * time.Second)
	}
	rows := s.Refusals()
	if len(rows) != 1 || rows[0].Count != 30 || rows[0].Occasions != 3 || !rows[0].First.Equal(began) || rows[0].Last.Sub(began) != 4*time.Second {
		t.Errorf("the rows are %+v", rows)
	}
	*now = now.Add(refusalLifetime)
	if rows, totals := s.Refusals(), s.RefusalTotals(); rows != nil || totals["MESSAGE_TOO_LARGE"] != 30 {
		t.Errorf("ten minutes later, the rows are %+v and the totals %v", rows, totals)
	}
}

func TestRoutineFailuresAreReportedOnlyIfTheyLast(t *testing.T) {
	for name, c := range map[string]struct {
		bursts       int
		burst, pause time.Duration
		isReported   bool
	}{
		"an election":                      {1, 10 * time.Second, 0, false},
		"a rolling restart of 30 brokers":  {30, time.Second, 6 * time.Second, false},
		"a slow rolling restart":           {10, 20 * time.Second, 20 * time.Second, false},
		"a client that retries all along":  {1, 35 * time.Second, 0, true},
		"a client with a backoff of 3 sec": {12, 0, 3 * time.Second, true},
	} {
		s, now := setAt()
		isReported := false
		for range c.bursts {
			for end := now.Add(c.burst); ; *now = now.Add(100 * time.Millisecond) {
				s.Refuse(Refusal{Case: Case{Reason: "NOT_LEADER_OR_FOLLOWER", IsRoutine: true}})
				isReported = isReported || s.Refusals() != nil || len(s.RefusalTotals()) > 0
				if !now.Add(100 * time.Millisecond).Before(end) {
					break
				}
			}
			*now = now.Add(c.pause)
		}
		if isReported != c.isReported {
			t.Errorf("%s: reported: %v", name, isReported)
		}
	}
}

func TestANoisyClientKeepsNobodyOut(t *testing.T) {
	victim := Case{Reason: "TOPIC_AUTHORIZATION_FAILED", Client: "shop", User: "User:a", Address: "10.0.0.1", Topic: "orders"}
	for name, noise := range map[string]func(c *Case, i int){
		"client ids at another address": func(c *Case, i int) { c.Client, c.Address = fmt.Sprint(i), "10.0.0.2" },
		"client ids of another user": func(c *Case, i int) {
			*c = Case{Reason: c.Reason, Address: c.Address, Client: fmt.Sprint(i), User: "User:b", Topic: fmt.Sprint(i)}
		},
		"topics of another client": func(c *Case, i int) { c.Client, c.Topic = "noisy", fmt.Sprint(i) },
		"reasons at another address": func(c *Case, i int) {
			*c = Case{Reason: Reason(fmt.Sprint(i % 150)), Client: fmt.Sprint(i), Address: "10.0.0.2"}
		},
		"invented users at many addresses": func(c *Case, i int) { *c = Case{Reason: FailedLogin, Claimed: fmt.Sprint(i), Address: fmt.Sprint(i)} },
	} {
		s, _ := setAt()
		flood := func() {
			for i := range 10_000 {
				c := victim
				noise(&c, i)
				s.Refuse(Refusal{Case: c})
			}
		}
		flood()
		s.Refuse(Refusal{Case: victim})
		flood()
		rows := s.Refusals()
		var total int64
		for _, r := range rows {
			total += r.Count
		}
		if !slices.ContainsFunc(rows, func(r Refusal) bool { return r.Case == victim }) || len(rows) > 300 || total != 20_001 {
			t.Errorf("%s: %d rows count %d failures, and should have the victim's among a few", name, len(rows), total)
		}
	}
}

func TestTheTableIsBoundedAndEmptiesItself(t *testing.T) {
	s, now := setAt()
	long := strings.Repeat("x", 32<<10)
	for i := range 50_000 {
		s.Refuse(Refusal{Case: Case{Reason: Reason(fmt.Sprint(i % 100)), Address: fmt.Sprint(i), Topic: fmt.Sprint(i), Client: long}, Detail: long})
	}
	rows := s.Refusals()
	if len(rows) > maxRows+100 || slices.ContainsFunc(rows, func(r Refusal) bool { return len(r.Client) > maxNameBytes || len(r.Detail) > maxDetailBytes }) {
		t.Errorf("the table has %d rows, or a long text", len(rows))
	}
	*now = now.Add(refusalLifetime + time.Second)
	s.Refuse(Refusal{Case: Case{Reason: FailedTLS}})
	if table := s.refusals; len(table.rows) != 1 || len(table.used) != maxShares {
		t.Errorf("%d rows and %d shares remain", len(table.rows), len(table.used))
	}
}

func BenchmarkRefusalsOfManyClients(b *testing.B) {
	s := NewSet(time.Now)
	ids := make([]string, 10_000)
	for i := range ids {
		ids[i] = fmt.Sprint("producer-", i)
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		s.Refuse(Refusal{Case: Case{Reason: "MESSAGE_TOO_LARGE", Client: ids[i%len(ids)], User: "User:shop", Address: "10.0.0.1", Topic: "orders"}})
	}
}

func TestANodeThatBacksOffIsReportedAfterHalfAMinute(t *testing.T) {
	s, now := setAt()
	for elapsed := time.Duration(0); elapsed < time.Minute; elapsed += 9 * time.Second {
		s.Refuse(Refusal{Case: Case{Reason: "DUPLICATE_BROKER_REGISTRATION", IsFromNode: true, IsRoutine: true}})
		if isReported := s.Refusals() != nil; isReported != (elapsed >= 30*time.Second) {
			t.Errorf("after %v: reported: %v", elapsed, isReported)
		}
		*now = now.Add(9 * time.Second)
	}
}

func TestTheProbesOfOttlasToolsAreNoRefusals(t *testing.T) {
	for c, want := range map[Case]bool{
		{Client: "ottla-backup", Reason: "OFFSET_OUT_OF_RANGE"}:        true,
		{Client: "ottla-mirror-main", Reason: "OFFSET_OUT_OF_RANGE"}:   true,
		{Client: "ottla", Reason: "RESOURCE_NOT_FOUND"}:                true,
		{Client: "ottla-backup", Reason: "TOPIC_AUTHORIZATION_FAILED"}: false,
		{Client: "billing", Reason: "OFFSET_OUT_OF_RANGE"}:             false,
	} {
		if c.IsOwnTraffic() != want {
			t.Errorf("%s of %s: own traffic: %v", c.Reason, c.Client, !want)
		}
	}
}

func TestTheRoutineFailuresOfAFleetDoNotAddUp(t *testing.T) {
	s, now := setAt()
	for i := range 600 {
		s.Refuse(Refusal{Case: Case{Reason: "NOT_LEADER_OR_FOLLOWER", Client: fmt.Sprint(i), IsRoutine: true}})
		*now = now.Add(100 * time.Millisecond)
	}
	if rows := s.Refusals(); rows != nil {
		t.Errorf("each client has failed once, and the rows are %+v", rows)
	}
}

func TestWithoutAlterEachNameOfARowMustBeDescribable(t *testing.T) {
	may := func(name string) bool { return strings.HasPrefix(name, "open") }
	for c, want := range map[Case]int{
		{Topic: "open"}: 1, {Group: "open"}: 1, {Topic: "open", Group: "open", TransactionalID: "open"}: 1,
		{Topic: "secret"}: 0, {Topic: "open", Group: "secret"}: 0, {Group: "open", TransactionalID: "secret"}: 0,
		{Reason: FailedLogin, Claimed: "open"}: 0, (Case{Group: "open" + strings.Repeat("x", 300)}).clipped(): 0,
	} {
		all := Clients{Refusals: []Refusal{{Case: c, Detail: "secret"}}, Holders: []Holder{{}}}
		got := all.Describable(may, may, may)
		if len(got.Refusals) != want || got.Holders != nil || (want == 1 && got.Refusals[0].Detail != "") {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestCreatedTopicsLeaveTheirRowsToOthers(t *testing.T) {
	s, now := setAt()
	created := map[string]bool{}
	s.ForgetCreatedTopics(func(name string) bool { return !created[name] })
	for _, topic := range []string{"a", "b", "c", "d", "e", "typo"} {
		s.Refuse(Refusal{Case: Case{Reason: MissingTopic, Client: "shop", Topic: topic}})
		created[topic] = topic != "typo"
		*now = now.Add(time.Second)
	}
	if rows := s.Refusals(); len(rows) != 1 || rows[0].Topic != "typo" {
		t.Errorf("the rows are %+v", rows)
	}
}

func TestAHandshakeWithoutACertificateCountsForTheAlert(t *testing.T) {
	s, _ := setAt()
	s.Refuse(Refusal{Case: Case{Reason: IncompleteTLS}})
	if totals := s.RefusalTotals(); len(totals) != 1 || totals[FailedTLS] != 1 {
		t.Errorf("the totals are %v", totals)
	}
}

package diagnosis

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

// This file merges the rows of all nodes' tables of refusals into troubles, and decides which troubles still go on and
// which explain others.

// Refusal is a row of one node's table. The ages are measured on that node, so the nodes' clocks need not agree.
type Refusal struct {
	condition.Refusal
	Node              int32
	FirstAgo, LastAgo time.Duration
}

// trouble is the failures of one application for one reason.
type trouble struct {
	rows         []Refusal // never empty
	isOngoing    bool
	consequences []*trouble
}

func (t *trouble) first() Refusal { return t.rows[0] }

// ages returns how long ago the first and the last failure were.
func (t *trouble) ages() (first, last time.Duration) {
	last = t.first().LastAgo
	for _, r := range t.rows {
		first, last = max(first, r.FirstAgo), min(last, r.LastAgo)
	}
	return first, last
}

func (t *trouble) longestDelay() (longest time.Duration) {
	for _, r := range t.rows {
		longest = max(longest, r.Delay)
	}
	return longest
}

const (
	// A trouble that goes on has had minOccasions, over at least minRun.
	minOccasions, minRun = 3, 5 * time.Second
	// It has ended after three of its usual pauses, but after no less than minSilence and no more than maxSilence.
	// The clients' longest default backoff is shorter than minSilence.
	minSilence, maxSilence = 15 * time.Second, 2 * time.Minute
)

// goesOn reports whether the failures have repeated, and whether the next one is still to be expected. A client that
// fails on three nodes at once has had one occasion.
func (t *trouble) goesOn() bool {
	byNode := map[int32]int64{}
	for _, r := range t.rows {
		byNode[r.Node] += r.Occasions
	}
	occasions := slices.Max(slices.Collect(maps.Values(byNode)))
	first, last := t.ages()
	// A quota may still hold the client. One that is held for longer than its request timeout connects again, and is counted again.
	held := min(t.longestDelay(), 2*requestTimeout)
	if last < held && held >= requestTimeout {
		return true
	}
	if occasions < minOccasions || first-last < minRun {
		return false
	}
	usualPause := (first - last) / time.Duration(occasions-1)
	return last <= min(max(3*usualPause, held+minSilence), maxSilence)
}

// merge joins the troubles whose first rows have the same key, in the order of their first appearance.
func merge(all []*trouble, keyOf func(condition.Case) condition.Case) (merged []*trouble) {
	byKey := map[condition.Case]*trouble{}
	for _, t := range all {
		key := keyOf(t.first().Case)
		if byKey[key] == nil {
			byKey[key] = &trouble{isOngoing: t.isOngoing}
			merged = append(merged, byKey[key])
		}
		byKey[key].rows = append(byKey[key].rows, t.rows...)
	}
	return merged
}

// sameClient keeps all that identifies a failure, apart from the listener.
func sameClient(c condition.Case) condition.Case {
	c.Listener = ""
	return c
}

// sameFamily also ignores what differs between the instances of an application, and between its restarts.
func sameFamily(c condition.Case) condition.Case {
	c.Listener, c.Address = "", ""
	c.Client, c.TransactionalID = condition.ClientFamily(c.Client), condition.ClientFamily(c.TransactionalID)
	return c
}

// sameApplication also ignores the topic, and the client ids within one group, transactional id or failed login.
func sameApplication(c condition.Case) condition.Case {
	c = sameFamily(c)
	c.Topic = ""
	c.IsSummary = false
	if c.Group != "" || c.TransactionalID != "" || c.Claimed != "" {
		c.Client = ""
	}
	return c
}

// troubles returns the troubles that no other one explains: first those that go on, the oldest first, and then the
// others, the latest first.
func (o *Observation) troubles() []*trouble {
	var ongoing, past []*trouble
	judge := func(all []*trouble) {
		for _, t := range all {
			t.isOngoing = t.goesOn()
			if t.isOngoing {
				ongoing = append(ongoing, t)
			} else {
				past = append(past, t)
			}
		}
	}
	judge(merge(o.refusals(), sameClient))
	// An application that crashes in a loop fails once under each of many names.
	singles := merge(past, sameFamily)
	past = nil
	judge(singles)
	ongoing, past = merge(ongoing, sameApplication), merge(past, sameApplication)
	slices.SortStableFunc(ongoing, func(a, b *trouble) int { return cmp.Compare(b.firstAgo(), a.firstAgo()) })
	slices.SortStableFunc(past, func(a, b *trouble) int { return cmp.Compare(a.lastAgo(), b.lastAgo()) })
	return attachConsequences(slices.Concat(joinSummaries(ongoing), joinSummaries(past)))
}

func (t *trouble) firstAgo() time.Duration {
	first, _ := t.ages()
	return first
}

func (t *trouble) lastAgo() time.Duration {
	_, last := t.ages()
	return last
}

// refusals returns each row of each node as a trouble of its own.
func (o *Observation) refusals() (all []*trouble) {
	reports := o.Reports()
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		report := reports[id]
		for _, r := range cmp.Or(report.Clients, new(condition.Clients)).Refusals {
			all = append(all, &trouble{rows: []Refusal{{r, id, max(report.Time.Sub(r.First), 0), max(report.Time.Sub(r.Last), 0)}}})
		}
	}
	return all
}

// joinSummaries adds each summary without a client id to the trouble whose rows have used up the room, so that a crowd
// of clients counts as one application.
func joinSummaries(all []*trouble) []*trouble {
	others := slices.Clone(all)
	return slices.DeleteFunc(all, func(summary *trouble) bool {
		s := summary.first()
		at := slices.IndexFunc(others, func(t *trouble) bool {
			r := t.first()
			return !r.IsSummary && r.Reason == s.Reason && r.User == s.User && r.Group == s.Group
		})
		if !s.IsSummary || s.Client != "" || at < 0 {
			return false
		}
		others[at].rows = append(others[at].rows, summary.rows...)
		return true
	})
}

// The errors that are often the consequence of another failure. Each of the producers' errors also follows from those
// before it in their list.
var (
	producerErrors = []condition.Reason{
		"PRODUCER_FENCED", "INVALID_PRODUCER_EPOCH", "INVALID_PRODUCER_ID_MAPPING", "INVALID_TXN_STATE", "TRANSACTION_ABORTABLE",
		"OUT_OF_ORDER_SEQUENCE_NUMBER", "UNKNOWN_PRODUCER_ID",
	}
	memberErrors = []condition.Reason{"UNKNOWN_MEMBER_ID", "ILLEGAL_GENERATION", "FENCED_MEMBER_EPOCH"}
)

func (t *trouble) isAboutMembership() bool { return slices.Contains(memberErrors, t.first().Reason) }

// attachConsequences moves each trouble that another one explains into that one.
func attachConsequences(all []*trouble) []*trouble {
	for i := 0; i < len(all); i++ {
		effect := all[i]
		if at := slices.IndexFunc(all, func(cause *trouble) bool { return cause.explains(effect) }); at >= 0 {
			all[at].consequences = slices.Concat(all[at].consequences, []*trouble{effect}, effect.consequences)
			all = slices.Delete(all, i, i+1)
			i--
		}
	}
	return all
}

// explains reports whether a trouble is the likely cause of another. For example, the records of a throttled producer
// time out, and the producer then starts a new epoch while records of its old one are still on their way.
func (t *trouble) explains(effect *trouble) bool {
	c, e := t.first(), effect.first()
	if effect.isOngoing && !t.isOngoing {
		return false
	}
	if effect.isAboutMembership() {
		return !t.isAboutMembership() && c.Group != "" && c.Group == e.Group
	}
	if slices.Index(producerErrors, c.Reason) >= slices.Index(producerErrors, e.Reason) {
		return false
	}
	if c.TransactionalID != "" {
		return c.TransactionalID == e.TransactionalID
	}
	isSameClient := c.User == e.User && c.Client == e.Client && c.Address == e.Address
	return isSameClient && c.Request == "Produce" && (c.Topic == "" || c.Topic == e.Topic)
}

// stops reports whether the trouble is why a group makes no progress: its members are refused, or their fetches are.
func (t *trouble) stops(g Group) bool {
	return t.isOngoing && slices.ContainsFunc(t.rows, func(r Refusal) bool {
		isTopic := func(p condition.StuckPartition) bool { return p.Topic == r.Topic }
		return r.Group == g.ID || (r.Request == "Fetch" && !r.IsFromNode && slices.ContainsFunc(g.Stuck, isTopic))
	})
}

package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	durations "github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/order"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

type mirrorsPage struct {
	Mirrors []*mirrorCard
	// Topics are those of all mirrors, the most urgent first.
	Topics []mirrorTopicRow
	Pager  pager
	Gaps   []string
}

// mirrorCard is a mirror. It takes single fields of the definition, which also has the source's secrets.
type mirrorCard struct {
	Name, ClusterID            string
	Source                     []string
	TopicPattern, GroupPattern string
	ExcludePattern             string `json:",omitempty"`
	CopiesACLs                 bool
	Throttle                   int64 // bytes per second and broker; 0 is no limit
	Topics                     int
	mirrorLag
	Problems []string
	// HiddenTopics counts those of its Topics that the user may not describe.
	HiddenTopics int `json:",omitempty"`

	def mirrorledger.Definition
	sum mirror.TopicOverview
}

type mirrorTopicRow struct {
	Mirror, Topic, Cause string
	mirrorLag
}

var mirrorTopicList = list[mirrorTopicRow]{by: "state", columns: order.Columns[mirrorTopicRow]{
	order.Name("topic", func(t *mirrorTopicRow) string { return t.Topic }),
	order.Func("state", func(a, b *mirrorTopicRow) int { return mirror.CompareStates(a.State, b.State) }),
	order.Amount("lag", func(t *mirrorTopicRow) amount.Count { return t.Lag }),
	order.Amount("time", func(t *mirrorTopicRow) amount.Of[time.Duration] { return t.LagTime }),
	order.Name("mirror", func(t *mirrorTopicRow) string { return t.Mirror }),
	order.Quantity("partitions", func(t *mirrorTopicRow) int { return t.Partitions }),
	order.Name("cause", func(t *mirrorTopicRow) string { return t.Cause }),
}}

// mirrorLag sums up partitions. Lag counts offsets. It and LagTime are unknown after a promotion.
type mirrorLag struct {
	State      string
	Tone       string `json:"-"`
	Partitions int
	Lag        amount.Count
	LagTime    amount.Of[time.Duration]
}

var mirrorTones = map[string]string{
	mirrorapi.Stopped: "bad", mirrorapi.Offline: "bad", mirrorapi.Retrying: "warn", mirrorapi.Paused: "warn", mirrorapi.Promoting: "accent", mirrorapi.Copying: "good",
}

func mirrorLagOf(o mirror.TopicOverview) mirrorLag {
	l := mirrorLag{o.State, cmp.Or(mirrorTones[o.State], "plain"), o.Partitions, amount.Exactly(o.Lag), amount.Exactly(durations.Millis(o.LagMs))}
	if o.State == mirrorapi.Promoted || o.State == mirrorapi.Offline || o.Partitions == 0 {
		l.Lag, l.LagTime = amount.Count{}, amount.Of[time.Duration]{}
	}
	return l
}

// mirrorLedger returns the stored state of the mirrors, which is empty without any.
func (r *request) mirrorLedger() map[string]string {
	return r.img.Configs.Get(image.ResourceBroker, mirrorledger.Resource)
}

func (r *request) mirrors() page {
	var p mirrorsPage
	var replies []inspect.Reply[map[string]mirror.Overview]
	entries, cards := r.mirrorLedger(), map[string]*mirrorCard{}
	if len(entries) > 0 {
		replies = inspect.Mirrors.AskAll(r.ctx, r.node, r.unfencedBrokers(), struct{}{})
	}
	keys := slices.Sorted(maps.Keys(entries))
	for _, key := range keys {
		if name, isMirror := mirrorledger.MirrorOf(key); isMirror {
			cards[name] = newMirrorCard(name, entries[key], replies)
			p.Mirrors = append(p.Mirrors, cards[name])
		}
	}
	for _, key := range keys {
		name, isTopic := mirrorledger.TopicOf(key)
		entry, err := mirrorledger.ParseTopic(entries[key])
		local, card := r.img.Topics.ByName(name), cards[entry.Mirror]
		if !isTopic || err != nil || local == nil || local.ID != entry.ID || card == nil {
			continue
		}
		sum := sumUpMirrorTopic(entry.Mirror, local, replies)
		card.sum.Add(sum)
		card.Topics++
		if mirror.MaySeeTopic(r.access, name) {
			p.Topics = append(p.Topics, mirrorTopicRow{entry.Mirror, name, sum.Cause, mirrorLagOf(sum)})
		} else {
			card.HiddenTopics++
		}
	}
	for _, card := range p.Mirrors {
		card.finish()
		if len(card.Problems) > 0 && !mirror.MayReadProblems(r.access, r.img) {
			card.Problems = []string{sentence(mirror.HiddenProblems)}
		}
	}
	shown := mirrorTopicList.show(r, p.Topics)
	p.Topics, p.Pager = shown.Entries, shown.Pager
	p.Gaps = gaps(replies)
	return page{Title: "Mirrors", template: "mirrors", data: p, Command: r.command("mirror list")}
}

func newMirrorCard(name, stored string, replies []inspect.Reply[map[string]mirror.Overview]) *mirrorCard {
	def, err := mirrorledger.ParseDefinition(stored)
	card := &mirrorCard{
		Name: name, ClusterID: def.ClusterID, Source: def.Source, TopicPattern: def.Topics, GroupPattern: def.Groups,
		ExcludePattern: def.Exclude, CopiesACLs: def.ACLs, Throttle: def.Throttle, def: def,
	}
	if err != nil {
		card.sum.State = mirrorapi.Stopped
	}
	for _, reply := range replies {
		card.Problems = append(card.Problems, reply.Value[name].Problems...)
	}
	slices.Sort(card.Problems)
	card.Problems = slices.Compact(card.Problems)
	if len(card.Problems) > diagnosis.MaxEvidence {
		card.Problems = append(card.Problems[:diagnosis.MaxEvidence], fmt.Sprintf("%d more problems", len(card.Problems)-diagnosis.MaxEvidence))
	}
	return card
}

// finish gives the mirror the state that ottla mirror describe gives it.
func (c *mirrorCard) finish() {
	switch {
	case c.def.Paused:
		c.sum.Add(mirror.TopicOverview{State: mirrorapi.Paused})
	case c.def.Closed:
		c.sum.Add(mirror.TopicOverview{State: mirrorapi.Promoted})
	case c.sum.State == "":
		c.sum.State = mirrorapi.Starting
	}
	c.mirrorLag = mirrorLagOf(c.sum)
}

func sumUpMirrorTopic(name string, t *image.Topic, replies []inspect.Reply[map[string]mirror.Overview]) (sum mirror.TopicOverview) {
	for _, reply := range replies {
		if part, ok := reply.Value[name].Topics[t.Name]; ok {
			sum.Add(part)
		}
	}
	if missing := len(t.Partitions) - sum.Partitions; missing > 0 {
		sum.Add(mirror.TopicOverview{State: mirrorapi.Offline, Cause: "no leader has reported for " + plural(missing, "partition"), Lag: -1})
	}
	sum.Partitions = len(t.Partitions) // two brokers report one while its leader changes
	return sum
}

// Package cutover compares a mirror's destination with its source, and says what would differ after a promotion.
// It also decides which offsets and settings a mirror may overwrite, since the comparison has to predict that.
//
// Called by package mirror, which reads both clusters, for ottla mirror plan and before every promotion.
//
// Never does I/O, and never relies on what a mirror believes it has copied. Never takes a value that it
// could not read for an equal one: it blocks, or reports that it has not compared it.
package cutover

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// Purpose says why the clusters are compared.
type Purpose int8

// The purposes of a comparison.
const (
	// Planning predicts a promotion, which would copy the group offsets once more.
	Planning Purpose = iota
	// Promoting follows that last copy, so every difference stays.
	Promoting
	// FailingOver has only the destination's side, and nothing blocks.
	FailingOver
)

// Clusters is what is known of both clusters.
type Clusters struct {
	Mirror  string
	Purpose Purpose
	// IsClosed is set if the mirror takes no new topics.
	IsClosed bool
	// IsThrottled is set if the mirror has a throttle of its own.
	IsThrottled bool
	// QuietMs is for how long no record may have arrived.
	QuietMs int64
	// Unread is why the source has not been read at all, and UnreadRemedy what ends that.
	Unread, UnreadRemedy string

	Topics []Topic
	Groups []mirrorapi.Group
	// GroupsUnread is why Groups may lack some.
	GroupsUnread string
	// OffsetsAgeMs is the age of the oldest copy of group offsets, or -1.
	OffsetsAgeMs int64

	GroupSettings []GroupSettings
	// Users, Quotas and ACLs are what clients need besides their topics.
	Users, Quotas, ACLs Inventory
	// LacksTrust is set if the trust store with which the mirror reaches the source would refuse the destination.
	LacksTrust bool
	// Unchecked lists what else could not be read, as findings without a kind.
	Unchecked []mirrorapi.Finding
}

// comparison collects the findings.
type comparison struct {
	*Clusters
	topics   map[string]*Topic
	findings []mirrorapi.Finding
}

// Compare returns the differences. Those that block come first.
func Compare(clusters *Clusters) []mirrorapi.Finding {
	c := &comparison{Clusters: clusters, topics: map[string]*Topic{}, findings: []mirrorapi.Finding{}}
	for i := range c.Topics {
		c.topics[c.Topics[i].Name] = &c.Topics[i]
		c.compareTopic(&c.Topics[i])
	}
	c.compareSource()
	c.compareGroups()
	c.compareSettings()
	c.compareAccess()
	for _, f := range c.Unchecked {
		f.Kind = mirrorapi.KindUnchecked
		c.findings = append(c.findings, f)
	}
	rank := func(f mirrorapi.Finding) int {
		i := slices.Index(kinds, f.Kind)
		if !f.Blocks {
			i += len(kinds)
		}
		return i
	}
	slices.SortStableFunc(c.findings, func(a, b mirrorapi.Finding) int { return cmp.Compare(rank(a), rank(b)) })
	return c.findings
}

var kinds = append(slices.Clone(mirrorapi.BlockingKinds), mirrorapi.KindRetention, mirrorapi.KindSettings,
	mirrorapi.KindTrust, mirrorapi.KindUsers, mirrorapi.KindQuotas, mirrorapi.KindACLs, mirrorapi.KindUnchecked)

// compareSource reports a source that was not read. That blocks unless every topic is promoted already, as it is
// when an operator repeats the command after the source was shut down.
func (c *comparison) compareSource() {
	if c.Unread == "" || c.Purpose == FailingOver {
		return
	}
	if c.IsClosed && !c.isCopying() {
		c.about(mirrorapi.KindUnchecked, "", "").ofLateWrites().warn(c.UnreadRemedy, "the source was not compared: %s", c.Unread)
	} else {
		c.about(mirrorapi.KindRecords, "", "").block(c.UnreadRemedy, "the source was not compared: %s", c.Unread)
	}
}

func (c *comparison) isCopying() bool {
	return slices.ContainsFunc(c.Topics, func(t Topic) bool { return t.State == Copying })
}

// subject adds findings about one object.
type subject struct {
	c *comparison
	f mirrorapi.Finding
}

func (c *comparison) about(kind mirrorapi.Kind, topic, group string) subject {
	return subject{c, mirrorapi.Finding{Kind: kind, Topic: topic, Group: group}}
}

func (s subject) add(blocks bool, remedy, format string, args ...any) {
	s.f.Blocks, s.f.Remedy, s.f.Text = blocks && s.c.Purpose != FailingOver, remedy, fmt.Sprintf(format, args...)
	s.c.findings = append(s.c.findings, s.f)
}

func (s subject) block(remedy, format string, args ...any) { s.add(true, remedy, format, args...) }

func (s subject) warn(remedy, format string, args ...any) { s.add(false, remedy, format, args...) }

// command returns a subcommand of ottla mirror for this mirror.
func (c *comparison) command(name string) string {
	return "ottla mirror " + name + " --mirror " + c.Mirror
}

var plainWord = regexp.MustCompile(`^[A-Za-z0-9._=,:/-]+$`)

// ShellWord quotes a source's text for a shell, since operators paste the remedies into one.
func ShellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// andMore is the end of a sentence that names only the first of n objects.
func andMore(n int, plural string) string {
	if n <= 1 {
		return ""
	}
	return fmt.Sprintf(" (and %d more %s)", n-1, plural)
}

func (s subject) ofLateWrites() subject {
	s.f.IsAboutLateWrites = true
	return s
}

package restore

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/topicpolicy"
	"github.com/ottla-io/ottla/internal/uuid"
)

// maxTopics is what one promotion makes writable.
const maxTopics = 3000

// Plan is what a restore brings back.
type Plan struct {
	archive.Header
	Topics []*Topic // sorted by their stored names
	Groups map[string]*archive.Group
	ACLs   []acl.Binding
	Quotas []*archive.Quota
	// Doubts are the producers with a transaction that the topics may have only a part of.
	Doubts []int64
	// Losses name the records that are missing or damaged in the store. The restore adds those that it finds.
	Losses []string
	// Warnings name what the cluster cannot have as the checkpoint has it.
	Warnings []string
	// Others describe the selected topics that only other checkpoints have.
	Others    []string
	IsResumed bool

	index  *archive.Index
	byName map[string]*Topic // by the names that they get
	byID   map[uuid.UUID]*Topic
	byKey  map[string]place // by archive.PartitionKey
}

type place struct {
	topic *Topic
	index int32
}

// Topic is a topic of a plan.
type Topic struct {
	*archive.Topic
	Name, StoredName string
	Offsets, Bytes   int64
	Deletes          string // what ApplyRetention makes the brokers delete; empty for nothing
	partitions       []*partition
}

type partition struct {
	*archive.Partition
	span *archive.Span
	readAhead
}

// end returns the restored log end offset: each open transaction gets a marker.
func (p *partition) end() int64 { return p.Current.End + int64(len(p.Current.Open)) }

var topicName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`)

// plan decides what to restore of a checkpoint, without I/O.
func (o *Options) plan(c *archive.Checkpoint) (*Plan, error) {
	p := &Plan{Header: c.Header, Groups: map[string]*archive.Group{}, byName: map[string]*Topic{}, byID: map[uuid.UUID]*Topic{}, byKey: map[string]place{}}
	doubts := map[int64]bool{}
	for _, name := range c.State.Topics.Keys() {
		if !o.selects(name) {
			continue
		}
		t := &Topic{Topic: new(*c.State.Topics[name]), Name: cmp.Or(o.Rename[name], name), StoredName: name}
		t.Settings = p.knownSettings(config.ScopeTopic, "topic "+name, t.Settings)
		if other := p.byName[t.Name]; other != nil {
			return nil, fmt.Errorf("topics %s and %s would both be named %s; check --rename", other.StoredName, name, t.Name)
		}
		for i := range t.Partitions {
			stored := c.State.Partition(t.Topic, i)
			part := &partition{Partition: stored, span: c.State.Span(name, i)}
			t.partitions = append(t.partitions, part)
			t.Offsets += part.end() - part.Start
			p.byKey[archive.PartitionKey(t.ID, i)] = place{t, i}
			for _, id := range stored.Doubts {
				doubts[id] = true
			}
		}
		p.Topics, p.byName[t.Name], p.byID[t.ID] = append(p.Topics, t), t, t
	}
	if err := o.checkTopics(p, c); err != nil {
		return nil, err
	}
	p.Doubts = slices.Sorted(maps.Keys(doubts))
	o.planGroups(p, c)
	if cause := c.Stale[archive.GroupSettings]; cause != "" && len(p.Groups) > 0 {
		p.Warnings = append(p.Warnings, "the checkpoint has outdated or no settings of groups: "+cause)
	}
	return p, o.planAccess(p, c)
}

func (o *Options) checkTopics(p *Plan, c *archive.Checkpoint) error {
	for _, old := range slices.Sorted(maps.Keys(o.Rename)) {
		switch name := o.Rename[old]; {
		case c.State.Topics[old] == nil || !o.selects(old):
			return absentError{fmt.Errorf("--rename names topic %q, which is not among the restored ones", old), func(name string) bool { return name == old }}
		case !topicName.MatchString(name) || topicpolicy.IsOwnTopic(name) || name == "." || name == "..":
			return fmt.Errorf("--rename: %q is no valid name; use up to 249 letters, digits, '.', '_' and '-', and no name of the brokers' own topics", name)
		}
	}
	if len(p.Topics) == 0 {
		return absentError{fmt.Errorf("no topic matches --topics in the checkpoint of %s", archive.FormatTime(c.TimeMs)), o.selects}
	}
	for _, required := range o.Required {
		if !slices.ContainsFunc(c.State.Topics.Keys(), required.MatchString) {
			return absentError{fmt.Errorf("a part of --topics, %s, matches no topic in the checkpoint of %s", required, archive.FormatTime(c.TimeMs)), required.MatchString}
		}
	}
	if len(p.Topics) > maxTopics {
		return fmt.Errorf("%d topics match, and one restore takes up to %d; narrow --topics, and give each run the same --at", len(p.Topics), maxTopics)
	}
	return nil
}

// absentError is about topics that the chosen checkpoint does not have, and another one may.
type absentError struct {
	error
	isMeant func(topic string) bool
}

// locate finds the plan's records in the store.
func (p *Plan) locate(a *archive.Archive, c *archive.Checkpoint, scratch archive.Scratch) (err error) {
	var spans []*archive.Span
	for _, t := range p.Topics {
		for _, part := range t.partitions {
			spans = append(spans, part.span)
		}
	}
	if p.index, err = a.LocateCached(c, spans, scratch); err != nil {
		return err
	}
	for _, t := range p.Topics {
		for _, part := range t.partitions {
			t.Bytes += part.span.Bytes
			for _, hole := range part.span.Holes {
				p.Losses = append(p.Losses, fmt.Sprintf("%s, %s: the checkpoint that lists them is missing or damaged", part.span.Name, hole.Offsets()))
			}
		}
	}
	return nil
}

func errLoss(losses []string, causes []error) error {
	const shown = 20
	lines := slices.Clone(losses[:min(len(losses), shown)])
	if len(losses) > shown {
		lines = append(lines, fmt.Sprintf("and %s", plural.Count(len(losses)-shown, "more range")))
	}
	for _, cause := range causes[:min(len(causes), shown)] {
		lines = append(lines, cause.Error())
	}
	return errors.New("the store has lost records:\n  " + strings.Join(lines, "\n  ") +
		"\nBring the objects back, or restore the other records with --accept damage")
}

func (o *Options) planGroups(p *Plan, c *archive.Checkpoint) {
	for _, id := range c.State.Groups.Keys() {
		g := c.State.Groups[id]
		own := archive.Group{IsShare: g.IsShare, Offsets: maps.Clone(g.Offsets)}
		maps.DeleteFunc(own.Offsets, func(key string, _ archive.Offset) bool { return p.byKey[key].topic == nil })
		if o.Groups.MatchString(id) && (len(own.Offsets) > 0 || len(g.Offsets) == 0 && o.IsWholeCluster) {
			own.Settings, p.Groups[id] = p.knownSettings(config.ScopeGroup, fmt.Sprintf("group %q", id), g.Settings), &own
		}
	}
}

// planAccess takes all ACLs for a whole cluster, and otherwise those that name a restored topic.
func (o *Options) planAccess(p *Plan, c *archive.Checkpoint) error {
	for _, section := range []archive.Section{archive.ACLs, archive.Quotas} {
		if cause := c.Stale[section]; cause != "" && !o.AcceptLag && (section == archive.ACLs && o.ACLs || section == archive.Quotas && o.Quotas) {
			return fmt.Errorf("the checkpoint has outdated or no %s (%s); restore without them, or take what there is with --accept lag", section, cause)
		}
	}
	for _, key := range c.State.ACLs.Keys() {
		b := *c.State.ACLs[key]
		namesTopic := b.ResourceType == acl.ResourceTopic && b.PatternType == acl.Literal &&
			c.State.Topics[b.ResourceName] != nil && o.selects(b.ResourceName)
		if namesTopic {
			b.ResourceName = cmp.Or(o.Rename[b.ResourceName], b.ResourceName)
		}
		if o.ACLs && (namesTopic || o.IsWholeCluster) {
			p.ACLs = append(p.ACLs, b)
		}
	}
	for _, key := range c.State.Quotas.Keys() {
		if o.Quotas {
			p.Quotas = append(p.Quotas, c.State.Quotas[key])
		}
	}
	return nil
}

// mirrorPrefix begins the name of the mirror that serves these options, so that a second run finds it. The
// checkpoint's number follows.
func (o *Options) mirrorPrefix() string {
	text := fmt.Appendf(nil, "%q %q %q", o.AtText, o.Topics, o.Rename)
	if o.Exclude != nil {
		text = fmt.Appendf(text, " %q", o.Exclude)
	}
	sum := sha256.Sum256(text)
	return fmt.Sprintf("restore-%x-", sum[:4])
}

// clusterID returns the id under which a checkpoint is served. It is not the backed-up cluster's, which may be the destination.
func clusterID(h archive.Header) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %q", h.ClusterID, h.Number, h.Writer))
	return uuid.UUID(sum[:16]).String()
}

// isWithheld reports whether a restore leaves a setting out. Such settings would delete records, or they name
// brokers and a remote tier that the destination may not have.
func isWithheld(key string) bool {
	return strings.HasPrefix(key, "retention.") || strings.HasPrefix(key, "local.retention.") || strings.HasPrefix(key, "remote.") ||
		strings.HasSuffix(key, ".throttled.replicas")
}

// Withheld returns the topic's settings that the restore does not apply, as key=value.
func (t *Topic) Withheld() (pairs []string) {
	all := map[string]string{}
	maps.Copy(all, t.Defaults)
	maps.Copy(all, t.Settings)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if isWithheld(key) && all[key] != "" && (all[key] != "-1" || !strings.HasPrefix(key, "retention.")) {
			pairs = append(pairs, key+"="+all[key])
		}
	}
	return pairs
}

// deleteRetention is served as endless, and set after the promotion. The mirror would otherwise look for
// deletions that it has missed, which a checkpoint never makes.
const deleteRetention = "delete.retention.ms"

// served returns the settings that the mirror copies, and which of them are the topic's own.
func (t *Topic) served() (values map[string]string, isOwn func(key string) bool) {
	values = map[string]string{"cleanup.policy": "delete"}
	maps.Copy(values, t.Defaults)
	maps.Copy(values, t.Settings)
	maps.DeleteFunc(values, func(key, _ string) bool { return isWithheld(key) })
	values["retention.ms"], values["retention.bytes"] = "-1", "-1"
	if t.Setting(deleteRetention) != "" {
		values[deleteRetention] = strconv.FormatInt(math.MaxInt64/2, 10)
	}
	return values, func(key string) bool { _, isOwn := t.Settings[key]; return isOwn }
}

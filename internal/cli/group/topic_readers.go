package group

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

// TopicReader is a group that has an offset or a member in a topic.
type TopicReader struct {
	Group   string `json:"group"`
	Type    string `json:"type"`
	State   string `json:"state"`
	Members int    `json:"members"` // those that have a partition of the topic
	Lag     *int64 `json:"lag"`     // nil if it is unknown for a partition
}

// TopicReaders returns the groups of all types that read a topic and that the user may describe, the one with the
// largest lag first. With an error the list is incomplete.
func TopicReaders(ctx context.Context, client *admin.Client, topic string) (readers []TopicReader, _ error) {
	listed, err := client.ListGroups(ctx, nil, nil)
	idsByKind := map[string][]string{}
	for _, g := range listed {
		kind := strings.ToLower(g.GroupType)
		if kind != shareKind && kind != streamsKind {
			kind = ""
		}
		idsByKind[kind] = append(idsByKind[kind], g.Group)
	}
	for kind, ids := range idsByKind {
		t := &groupTool{Client: client, cmd: new(cobra.Command), kind: kind} // a command without flags
		views := t.viewsOfTopic(ctx, ids, topic)
		err = errors.Join(err, t.failures(views), partitionFailures(views))
		for _, v := range views {
			if v.err == nil {
				readers = append(readers, t.topicReader(v))
			}
		}
	}
	lagOf := func(r TopicReader) int64 { return *cmp.Or(r.Lag, new(int64(math.MaxInt64))) }
	slices.SortFunc(readers, func(a, b TopicReader) int {
		return cmp.Or(cmp.Compare(lagOf(b), lagOf(a)), cmp.Compare(a.Group, b.Group))
	})
	return readers, err
}

// viewsOfTopic returns the groups that read a topic, with only its partitions, and those that have failed.
func (t *groupTool) viewsOfTopic(ctx context.Context, ids []string, topic string) (views []groupView) {
	for batch := range slices.Chunk(ids, 4*admin.ResourcesPerRequest) { // the offsets of all groups may not fit in memory
		described := t.described(ctx, batch)
		t.addOffsets(ctx, described)
		for _, v := range described {
			v.partitions = slices.Clone(slices.DeleteFunc(v.partitions, func(p partitionProgress) bool { return p.Topic != topic }))
			isHidden := errors.Is(v.err, kerr.GroupAuthorizationFailed) // Describe on the cluster lists such a group
			if len(v.partitions) > 0 || (v.err != nil && !isNotFound(v.err) && !isHidden) {
				views = append(views, v)
			}
		}
	}
	t.addLag(ctx, views, true /* fromLogStart */)
	return views
}

func (t *groupTool) topicReader(v groupView) TopicReader {
	r := TopicReader{Group: v.id, Type: t.typeOf(v), State: v.state}
	owners := map[string]bool{}
	lag, isKnown := int64(0), true
	for _, p := range v.partitions {
		if p.owner != "" {
			owners[p.owner] = true
		}
		isKnown = isKnown && p.err == nil && (p.lag >= 0 || p.end >= 0)
		lag += max(p.lag, 0)
	}
	r.Members = len(owners)
	if isKnown {
		r.Lag = &lag
	}
	return r
}

package group

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
)

var errStreamsGroup = errors.New("it is a streams group; reset it with streams-groups --reset-offsets")

// refuseStreamsGroups keeps consumer-groups from taking a streams group for a missing one, and overwriting its offsets.
func (t *groupTool) refuseStreamsGroups(ctx context.Context, views []groupView) {
	var missing []string
	for _, v := range views {
		if t.kind == "" && isNotFound(v.err) {
			missing = append(missing, v.id)
		}
	}
	if len(missing) == 0 {
		return
	}
	streams := &groupTool{Client: t.Client, cmd: t.cmd, kind: streamsKind}
	for _, found := range streams.described(ctx, missing) {
		v := &views[slices.IndexFunc(views, func(v groupView) bool { return v.id == found.id })]
		switch {
		case found.err == nil:
			v.err = errStreamsGroup
		case !isNotFound(found.err) && !errors.Is(found.err, kerr.UnsupportedVersion):
			v.err = found.err
		}
	}
}

// resetScope returns the partitions that --all-topics or --all-input-topics resets. For a streams group, these include
// the partitions without a committed offset, unless the new offset depends on the committed one.
func (t *groupTool) resetScope(ctx context.Context, v groupView) ([]storage.TopicPartition, error) {
	if t.kind != streamsKind || len(command.GivenOf(t.cmd, "to-current", "shift-by")) > 0 {
		return t.scope(v), nil
	}
	counts, err := t.partitionCounts(ctx)
	partitions := t.scope(v)
	sources, _ := v.topologyTopics()
	for _, topic := range sources {
		for p := range int32(counts[topic]) {
			partitions = append(partitions, storage.TopicPartition{Topic: topic, Partition: p})
		}
	}
	return partitions, err
}

package group

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/storage"
)

// topicFlags are the names of the flags that select topics.
func topicFlags(kind string) (some, all string) {
	if kind == streamsKind {
		return "input-topic", "all-input-topics"
	}
	return "topic", "all-topics"
}

// scope is the partitions that the flags select of a group.
func (t *groupTool) scope(ctx context.Context, id string) ([]storage.TopicPartition, error) {
	some, all := topicFlags(t.kind)
	if !command.Given(t.cmd, all) || command.Given(t.cmd, "delete-offsets") && command.Given(t.cmd, some) {
		return t.topicPartitions(ctx)
	}
	committed, err := t.committed(ctx, id)
	if err != nil || t.kind != streamsKind {
		return admin.SortedPartitions(committed), err
	}
	v, err := t.view(ctx, id)
	sources, _ := v.topologyTopics()
	return slices.DeleteFunc(admin.SortedPartitions(committed), func(tp storage.TopicPartition) bool { return !slices.Contains(sources, tp.Topic) }), err
}

// resetTime is the time of --to-datetime or --by-duration.
func (t *groupTool) resetTime() (time.Time, error) {
	if command.Given(t.cmd, "to-datetime") {
		return parseDateTime(command.Text(t.cmd, "to-datetime"))
	}
	age, ok := config.ParseISODuration(command.Text(t.cmd, "by-duration"))
	if !ok {
		return time.Time{}, command.Usage("--by-duration is invalid; use an ISO 8601 duration such as PT15M")
	}
	return time.UnixMilli(max(time.Now().Add(-age).UnixMilli(), 0)), nil
}

// plannedOffsets are a group's offsets in --from-file, moved into the range of their logs.
func (t *groupTool) plannedOffsets(ctx context.Context, id string) (map[storage.TopicPartition]int64, error) {
	file := command.Text(t.cmd, "from-file")
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	plan, err := parsePlan(text, id, t.namesOneGroup())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if len(plan) == 0 {
		groupError(t.Streams, "No reset plan for group "+id+" found")
	}
	starts, err := t.offsetsOf(ctx, admin.SortedPartitions(plan), admin.OffsetTimes["earliest"])
	if err != nil {
		return nil, err
	}
	ends, err := t.offsetsOf(ctx, admin.SortedPartitions(plan), admin.OffsetTimes["latest"])
	for tp, offset := range plan {
		plan[tp] = max(starts[tp], min(offset, ends[tp]))
	}
	return plan, err
}

func (t *groupTool) namesOneGroup() bool { return len(command.Texts(t.cmd, "group")) == 1 }

// plainField matches the fields that every reader of CSV takes as they are.
var plainField = regexp.MustCompile(`^[\w./:@=-]+$`)

// writePlan prints rows of group, topic, partition and offset for parsePlan. Only a group's id can need quotes.
func writePlan(w io.Writer, rows [][]string, singleGroup bool) {
	for _, row := range rows {
		id, rest := row[0], strings.Join(row[1:], ",")
		switch {
		case singleGroup:
			fmt.Fprintln(w, rest)
		case plainField.MatchString(id):
			fmt.Fprintln(w, id+","+rest)
		default:
			fmt.Fprintln(w, `"`+strings.ReplaceAll(id, `"`, `""`)+`",`+rest)
		}
	}
	fmt.Fprintln(w)
}

// keepQuotedCRLF doubles the CR of each CRLF within quotes. encoding/csv drops one there, and would so
// turn one group's id into another's.
func keepQuotedCRLF(text []byte) []byte {
	parts := bytes.Split(text, []byte(`"`))
	for i := 1; i < len(parts); i += 2 {
		parts[i] = bytes.ReplaceAll(parts[i], []byte("\r\n"), []byte("\r\r\n"))
	}
	return bytes.Join(parts, []byte(`"`))
}

// parsePlan reads lines of GROUP,TOPIC,PARTITION,OFFSET. For a single group, GROUP may be left out.
func parsePlan(text []byte, id string, singleGroup bool) (map[storage.TopicPartition]int64, error) {
	text = bytes.TrimSpace(bytes.TrimPrefix(text, []byte("\ufeff")))
	rows, err := csv.NewReader(bytes.NewReader(keepQuotedCRLF(text))).ReadAll()
	if err != nil {
		return nil, err
	}
	plan := map[storage.TopicPartition]int64{}
	for i, row := range rows {
		if len(row) == 3 && singleGroup {
			row = slices.Insert(row, 0, id)
		}
		if len(row) != 4 {
			return nil, fmt.Errorf("record %d is not GROUP,TOPIC,PARTITION,OFFSET", i+1)
		}
		partition, badPartition := strconv.ParseInt(strings.TrimSpace(row[2]), 10, 32)
		offset, badOffset := strconv.ParseInt(strings.TrimSpace(row[3]), 10, 64)
		if err := cmp.Or(badPartition, badOffset); err != nil {
			return nil, fmt.Errorf("record %d: %w", i+1, err)
		}
		if row[0] == id {
			plan[storage.TopicPartition{Topic: strings.TrimSpace(row[1]), Partition: int32(partition)}] = offset
		}
	}
	return plan, nil
}

// executeReset stores a group's new offsets, and deletes the internal topics that the flags name.
func (t *groupTool) executeReset(ctx context.Context, v groupView, offsets kadm.Offsets) error {
	if t.kind == shareKind {
		return t.alterShareOffsets(ctx, v.id, offsets)
	}
	topics, err := t.chosenInternalTopics(v)
	if err == nil {
		err = admin.Patiently(ctx, func() error { return t.adm.CommitAllOffsets(ctx, v.id, offsets) })
	}
	if err != nil {
		return err
	}
	return t.deleteTopics(ctx, topics)
}

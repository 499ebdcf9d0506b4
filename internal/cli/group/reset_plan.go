package group

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/moment"
	"github.com/ottla-io/ottla/internal/storage"
)

// topicFlags are the names of the flags that select topics.
func topicFlags(kind string) (some, all string) {
	if kind == streamsKind {
		return "input-topic", "all-input-topics"
	}
	return "topic", "all-topics"
}

// scope is the partitions of a group that --all-topics selects. The view needs its offsets.
func (t *groupTool) scope(v groupView) (partitions []storage.TopicPartition) {
	sources, _ := v.topologyTopics()
	for _, p := range v.partitions {
		if t.kind != streamsKind || slices.Contains(sources, p.Topic) {
			partitions = append(partitions, p.TopicPartition)
		}
	}
	return partitions
}

// resetTime is the time of --to-datetime or --by-duration.
func (t *groupTool) resetTime() (time.Time, error) {
	if command.Given(t.cmd, "to-datetime") {
		return parseDateTime(command.Text(t.cmd, "to-datetime"))
	}
	age, err := moment.ParseDuration(command.Text(t.cmd, "by-duration"))
	if err != nil {
		return time.Time{}, command.Usagef("--by-duration is invalid; %v", err)
	}
	return time.UnixMilli(max(time.Now().Add(-age).UnixMilli(), 0)), nil
}

// readPlan returns the offsets in --from-file, by group.
func (t *groupTool) readPlan() (map[string]targets, error) {
	file := command.Text(t.cmd, "from-file")
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	plan, err := parsePlan(text, command.Texts(t.cmd, "group"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return plan, nil
}

func (t *groupTool) namesOneGroup() bool { return len(command.Texts(t.cmd, "group")) == 1 }

// plainField matches the fields that every reader of CSV takes as they are.
var plainField = regexp.MustCompile(`^[\w./:@=-]+$`)

// writePlan prints rows of group, topic, partition and offset for parsePlan. Only a group's id can need quotes.
func writePlan(w io.Writer, rows [][]string, singleGroup bool) {
	if !singleGroup && len(rows) > 0 && strings.HasPrefix(rows[0][0], "\x00") {
		fmt.Fprint(w, "\n\n") // a zero among the first two bytes would make the file look like UTF-16
	}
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

// parsePlan reads lines of GROUP,TOPIC,PARTITION,OFFSET. For a single group, GROUP may be left out. It skips what a
// spreadsheet adds: a header, empty rows, and empty columns at the end.
func parsePlan(text []byte, groups []string) (map[string]targets, error) {
	text, err := config.DecodeText(text)
	if err != nil {
		return nil, err
	}
	reader := planReader(text)
	plan, width := map[string]targets{}, 0
	for {
		row, err := reader.Read()
		if errors.Is(err, io.EOF) {
			return plan, nil
		}
		if err != nil {
			return nil, err
		}
		for len(row) > 0 && strings.TrimSpace(row[len(row)-1]) == "" {
			row = row[:len(row)-1]
		}
		if len(row) == 0 || planHeader.MatchString(strings.Join(row, ",")) {
			continue
		}
		line, _ := reader.FieldPos(0)
		width = cmp.Or(width, len(row))
		if len(row) != width {
			return nil, fmt.Errorf("line %d has %d fields, but the lines before it have %d", line, len(row), width)
		}
		if err := addRow(plan, row, groups); err != nil {
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
	}
}

// planReader also reads the separators that spreadsheets write instead of a comma or a LF, if the file has none of those.
func planReader(text []byte) *csv.Reader {
	if !bytes.Contains(text, []byte("\n")) && !bytes.Contains(text, []byte(`"`)) {
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	reader := csv.NewReader(bytes.NewReader(keepQuotedCRLF(text)))
	reader.FieldsPerRecord = -1
	if i := bytes.IndexAny(text, ";\t"); i >= 0 && !bytes.Contains(text, []byte(",")) {
		reader.Comma = rune(text[i])
	}
	return reader
}

// planHeader matches the titles of the columns, but only in their right order.
var planHeader = regexp.MustCompile(`(?i)^([^,]*group[^,]*,)?[^,]*topic[^,]*,[^,]*partition[^,]*,[^,]*offset[^,]*$`)

func addRow(plan map[string]targets, row, groups []string) error {
	if len(row) == 3 && len(groups) == 1 {
		row = slices.Insert(row, 0, groups[0])
	}
	if len(row) != 4 {
		return fmt.Errorf("%.80q is not GROUP,TOPIC,PARTITION,OFFSET with commas between the fields; "+
			"GROUP may be left out with a single --group", strings.Join(row, ","))
	}
	if strings.TrimSpace(row[1]) == "" {
		return errors.New("the topic is empty; the columns are [GROUP,]TOPIC,PARTITION,OFFSET")
	}
	partition, err := strconv.ParseInt(strings.TrimSpace(row[2]), 10, 32)
	if err != nil {
		return fmt.Errorf("the partition %.40q is not a whole number; the columns are [GROUP,]TOPIC,PARTITION,OFFSET", row[2])
	}
	offset, err := strconv.ParseInt(strings.TrimSpace(row[3]), 10, 64)
	if err != nil {
		return fmt.Errorf("the offset %.40q is not a whole number; write only its digits", row[3])
	}
	if err := checkOffset(offset); err != nil {
		return err
	}
	id, tp := row[0], storage.TopicPartition{Topic: strings.TrimSpace(row[1]), Partition: int32(partition)}
	if earlier, isRepeated := plan[id][tp]; isRepeated && earlier != offset {
		return fmt.Errorf("partition %s already has the offset %d; remove one of the two lines", tp, earlier)
	}
	if plan[id] == nil {
		plan[id] = targets{}
	}
	plan[id][tp] = offset
	return nil
}

// checkOffset refuses a negative offset. It would be raised to the log start offset, and the group would read
// everything again, although -1 means the end in many other tools.
func checkOffset(offset int64) error {
	if offset < 0 {
		return fmt.Errorf("the offset %d is negative; to go to the start or the end, use --to-earliest or --to-latest", offset)
	}
	return nil
}

// checkPlanScope compares the plan of --from-file with what the other flags select.
func (t *groupTool) checkPlanScope(ctx context.Context, views []groupView, plan map[string]targets) error {
	for _, id := range healthyIDs(views) {
		if plan[id] == nil {
			t.reportUnplanned(id)
		}
	}
	var others []string
	for _, id := range slices.Sorted(maps.Keys(plan)) {
		if !slices.ContainsFunc(views, func(v groupView) bool { return v.id == id }) {
			others = append(others, strconv.Quote(id))
		}
	}
	if len(others) > 0 {
		fmt.Fprintf(t.Err, "The file's offsets of group %s are not used; a reset needs a group without members or --force, "+
			"and --group for one that does not exist yet.\n", strings.Join(others, ", "))
	}
	if len(others) > 0 && command.Given(t.cmd, "all-groups") {
		t.MarkIncomplete()
	}
	return t.checkPlanTopics(ctx, views, plan)
}

// checkPlanTopics refuses a file that would change other partitions than those of --topic.
func (t *groupTool) checkPlanTopics(ctx context.Context, views []groupView, plan map[string]targets) error {
	flag, _ := topicFlags(t.kind)
	if !command.Given(t.cmd, flag) {
		return nil
	}
	named, err := t.topicPartitions(ctx)
	if err != nil {
		return err
	}
	for _, id := range healthyIDs(views) {
		for _, tp := range admin.SortedPartitions(plan[id]) {
			if _, isNamed := slices.BinarySearchFunc(named, tp, storage.TopicPartition.Compare); !isNamed {
				return command.Usagef("--from-file has partition %s, which --%s does not name; remove that line, or leave the flag out", tp, flag)
			}
		}
	}
	return nil
}

// reportUnplanned names a group that --from-file lacks. That is a failure only if --group has named it.
func (t *groupTool) reportUnplanned(id string) {
	printError(t.Streams, "No reset plan for group "+id+" found")
	if command.Given(t.cmd, "group") {
		t.MarkIncomplete()
	}
}

package group

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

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
	age, ok := config.ParseISODuration(command.Text(t.cmd, "by-duration"))
	if !ok {
		return time.Time{}, command.Usage("--by-duration is invalid; use an ISO 8601 duration such as PT15M")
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
func parsePlan(text []byte, groups []string) (map[string]targets, error) {
	text = bytes.TrimSpace(bytes.TrimPrefix(text, []byte("\ufeff")))
	rows, err := csv.NewReader(bytes.NewReader(keepQuotedCRLF(text))).ReadAll()
	if err != nil {
		return nil, err
	}
	plan := map[string]targets{}
	for i, row := range rows {
		if len(row) == 3 && len(groups) == 1 {
			row = slices.Insert(row, 0, groups[0])
		}
		if len(row) != 4 {
			return nil, fmt.Errorf("record %d is not GROUP,TOPIC,PARTITION,OFFSET", i+1)
		}
		partition, badPartition := strconv.ParseInt(strings.TrimSpace(row[2]), 10, 32)
		offset, badOffset := strconv.ParseInt(strings.TrimSpace(row[3]), 10, 64)
		if err := cmp.Or(badPartition, badOffset); err != nil {
			return nil, fmt.Errorf("record %d: %w", i+1, err)
		}
		if offset < 0 { // it would be raised to the log start offset, and the group would read everything again
			return nil, fmt.Errorf("record %d has the negative offset %d; to go to the start or the end, use --to-earliest or --to-latest", i+1, offset)
		}
		if plan[row[0]] == nil {
			plan[row[0]] = targets{}
		}
		plan[row[0]][storage.TopicPartition{Topic: strings.TrimSpace(row[1]), Partition: int32(partition)}] = offset
	}
	return plan, nil
}

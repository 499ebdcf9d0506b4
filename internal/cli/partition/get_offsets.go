package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
)

// NewGetOffsets makes the command get-offsets, which stands in for kafka-get-offsets.
func NewGetOffsets(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "get-offsets [flags]",
		Short: "Show the latest, earliest or other offsets of partitions",
		Long: `Show offsets of partitions as TOPIC:PARTITION:OFFSET, as kafka-get-offsets.sh does. The default is the latest offset.

--topic-partitions lists patterns, TOPIC or TOPIC:PARTITION, where a partition may also be a range such as 2-5 (5 excluded), 2- or -5.`,
		Example: `  ottla get-offsets --topic orders
  ottla get-offsets --topic-partitions orders:0,prices:2-5 --time earliest`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, _ []string) error { return getOffsets(cmd.Context(), s, cmd) },
	}
	admin.Flags(cmd)
	command.OfferJSON(s, cmd)
	command.VersionFlag(s, cmd)
	f := cmd.Flags()
	f.String("topic", "", "the `topic`: a name, or a regular expression (default: all)")
	f.String("partitions", "", "the `numbers` of partitions, separated by commas (default: all)")
	f.String("topic-partitions", "", "`patterns` of partitions, separated by commas")
	f.String("time", "latest", "which offset: latest, earliest, max-timestamp, earliest-local, latest-tiered, earliest-pending-upload, or the "+
		"first since a `time`: in ms, as a date or a time with its zone, or a duration ago such as 15m")
	f.Bool("exclude-internal-topics", false, "omit internal topics")
	return command.Declare(cmd, command.Prints)
}

// partitionPattern is one pattern of --topic-partitions: topics, and partitions from first up to but without end.
type partitionPattern struct {
	text       string // of topics, as the user has written it
	topics     *regexp.Regexp
	first, end int64
	only       []int32 // those of --partitions; empty is any
}

func (p partitionPattern) matches(tp storage.TopicPartition) bool {
	return p.topics.MatchString(tp.Topic) && int64(tp.Partition) >= p.first && int64(tp.Partition) < p.end &&
		(len(p.only) == 0 || slices.Contains(p.only, tp.Partition))
}

var partitionRule = regexp.MustCompile(`^([^:,]*)(?::(?:([0-9]*)|([0-9]*)-([0-9]*)))?$`)

func getOffsets(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if err := admin.RequireBootstrap(s, cmd); err != nil {
		return err
	}
	err := printOffsets(ctx, s, cmd)
	if err != nil {
		return fmt.Errorf("cannot get offsets: %w", err)
	}
	return nil
}

func printOffsets(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if command.Given(cmd, "topic-partitions") && (command.Given(cmd, "topic") || command.Given(cmd, "partitions")) {
		return errors.New("--topic-partitions replaces --topic and --partitions; use one form")
	}
	when, err := offsetTime(cmd)
	if err != nil {
		return err
	}
	patterns, err := partitionPatterns(cmd)
	if err != nil {
		return err
	}
	a, err := admin.Dial(ctx, s, cmd)
	if err != nil {
		return err
	}
	defer a.Close()
	all, err := a.Topics(ctx)
	if err != nil {
		return err
	}
	var partitions []storage.TopicPartition
	var existing []string
	for _, topic := range all {
		existing = append(existing, *topic.Topic)
		for _, p := range topic.Partitions {
			tp := storage.TopicPartition{Topic: *topic.Topic, Partition: p.Partition}
			wanted := slices.ContainsFunc(patterns, func(p partitionPattern) bool { return p.matches(tp) })
			if wanted && !(topic.IsInternal && command.Given(cmd, "exclude-internal-topics")) {
				partitions = append(partitions, tp)
			}
		}
	}
	if len(partitions) == 0 {
		return cmp.Or(a.CheckVisible(ctx, command.Text(cmd, "topic")), errors.New("no partition matches the given topics and partitions"))
	}
	for _, p := range patterns {
		a.LeaveOut("left out", admin.CheckNamesExist(admin.TopicAlternatives(p.text), existing))
	}
	slices.SortFunc(partitions, func(a, b storage.TopicPartition) int { return strings.Compare(a.String(), b.String()) }) // orders-10 before orders-2
	offsets := a.ListOffsets(ctx, partitions, when)
	if s.JSON != nil {
		return addOffsets(s.JSON, offsets)
	}
	for _, tp := range partitions {
		offset, err := offsets.Get(tp)
		if err != nil {
			fmt.Fprintf(s.Err, "skipped partition %s: %v\n", tp, err)
			s.MarkIncomplete()
		} else if offset >= 0 {
			fmt.Fprintf(s.Out, "%s:%d:%d\n", tp.Topic, tp.Partition, offset)
		}
	}
	return context.Cause(ctx)
}

type offsetJSON struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Offset    *int64  `json:"offset"`
	Error     *string `json:"error"`
}

func addOffsets(d *command.Document, offsets admin.Offsets) error {
	for _, tp := range admin.SortedPartitions(offsets) {
		offset, err := offsets.Get(tp)
		if err != nil {
			offset = -1
		}
		d.Add(offsetJSON{tp.Topic, tp.Partition, command.Known(offset), command.ErrorText(err)})
	}
	return offsets.Failures("partition")
}

// partitionPatterns are what the flags let through.
func partitionPatterns(cmd *cobra.Command) ([]partitionPattern, error) {
	if !command.Given(cmd, "topic-partitions") {
		text := command.Text(cmd, "topic")
		if !command.Given(cmd, "topic") {
			text = ".*"
		}
		re, err := admin.TopicPattern(text)
		p := partitionPattern{text: text, topics: re, end: math.MaxInt64}
		for _, number := range command.List(cmd, "partitions") {
			n, perr := strconv.ParseInt(number, 10, 32)
			if perr != nil {
				list := command.Text(cmd, "partitions")
				return nil, fmt.Errorf("--partitions: value '%s' is invalid; use numbers such as 0,1,2", list)
			}
			p.only = append(p.only, int32(n))
		}
		return []partitionPattern{p}, err
	}
	var patterns []partitionPattern
	for _, rule := range command.List(cmd, "topic-partitions") {
		m := partitionRule.FindStringSubmatch(rule)
		if m == nil || slices.ContainsFunc(m[2:], isTooLarge) {
			return nil, fmt.Errorf("--topic-partitions: pattern '%s' is invalid; write TOPIC, TOPIC:N or TOPIC:FROM-TO", rule)
		}
		re, err := admin.TopicPattern(cmp.Or(m[1], ".*"))
		if err != nil {
			return nil, err
		}
		p := partitionPattern{text: m[1], topics: re, end: math.MaxInt64}
		if n, err := strconv.ParseInt(m[2], 10, 32); err == nil {
			p.first, p.end = n, n+1
		}
		if n, err := strconv.ParseInt(m[3], 10, 32); err == nil {
			p.first = n
		}
		if n, err := strconv.ParseInt(m[4], 10, 32); err == nil {
			p.end = n
		}
		patterns = append(patterns, p)
	}
	return patterns, nil
}

// isTooLarge reports whether digits exceed every partition's number.
func isTooLarge(digits string) bool {
	_, err := strconv.ParseInt(digits, 10, 32)
	return errors.Is(err, strconv.ErrRange)
}

// compactDate is a date of this century without separators, up to its day, minute or second. As milliseconds, which
// Kafka's tool takes it for, 202701081255 is a time in 1976.
var compactDate = regexp.MustCompile(`^20\d\d(0[1-9]|1[0-2])[0-3]\d([0-2]\d[0-5]\d([0-5]\d)?)?$`)

// offsetTime returns --time in the terms of ListOffsets.
func offsetTime(cmd *cobra.Command) (int64, error) {
	text := command.Text(cmd, "time")
	if when, isNamed := admin.OffsetTimes[text]; isNamed {
		return when, nil
	}
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && !compactDate.MatchString(text) {
		return ms, nil
	}
	at, err := command.Moment(cmd, "time", time.Now())
	if err != nil {
		return 0, fmt.Errorf("%v; or use latest, earliest, max-timestamp, earliest-local, latest-tiered or earliest-pending-upload", err) //nolint:errorlint // Kafka's tool prints no usage
	}
	return at.UnixMilli(), nil
}

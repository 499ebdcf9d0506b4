package dropped

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/committed"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/uuid"
)

// This file reads the jobs to which letters only point.

func (r *run) printPointed(ctx context.Context) (err error) {
	var names []string
	for from := range r.pointed {
		names = append(names, from.Topic)
	}
	topics := r.DescribeTopics(ctx, slices.Compact(slices.Sorted(slices.Values(names))))
	for _, from := range r.sources() { // a letter from Kafka has no topic id, so it stands for the topic of its name
		if current := (source{from.TopicPartition, topics[from.Topic].Value.TopicID}); from.topicID == (uuid.UUID{}) && current != from {
			r.pointed[current] = append(r.pointed[current], r.pointed[from]...)
			delete(r.pointed, from)
		}
	}
	for _, from := range r.sources() {
		offsets := r.notCopied(from)
		switch topic, failure := topics.Get(from.Topic); {
		case len(offsets) == 0:
		case errors.Is(failure, kerr.UnknownTopicOrPartition):
			r.nameGone(from, offsets, "the topic was deleted")
		case failure != nil:
			err = errors.Join(err, fmt.Errorf("cannot read the jobs of %s: %w", command.Printable(from.String()), failure))
		case topic.TopicID != from.topicID || int(from.Partition) >= len(topic.Partitions):
			r.nameGone(from, offsets, "the topic was deleted and created again")
		default:
			err = errors.Join(err, r.printJobs(ctx, from, offsets))
		}
	}
	return err
}

func (r *run) sources() []source {
	return slices.SortedFunc(maps.Keys(r.pointed), func(a, b source) int {
		return cmp.Or(a.Compare(b.TopicPartition), bytes.Compare(a.topicID[:], b.topicID[:]))
	})
}

// notCopied returns the sorted offsets of a partition's jobs that are still to be printed, each once.
func (r *run) notCopied(from source) []int64 {
	slices.Sort(r.pointed[from])
	return slices.DeleteFunc(slices.Compact(r.pointed[from]), func(offset int64) bool {
		_, isPrinted := r.copied[job{from, offset}]
		return isPrinted
	})
}

func (r *run) printJobs(ctx context.Context, from source, offsets []int64) error {
	var gone []int64
	err := r.read(ctx, from, func(reader *committed.Reader, start, end int64) error {
		for ; len(offsets) > 0; offsets = offsets[1:] {
			offset := offsets[0]
			if offset < start || offset >= end {
				gone = append(gone, offset)
				continue
			}
			reader.SkipTo(offset)
			switch found, err := reader.Peek(ctx, offset+1); {
			case err != nil:
				return err
			case found == nil:
				gone = append(gone, offset)
			default:
				r.print(found)
			}
		}
		return nil
	})
	r.nameGone(from, gone, "retention, compaction or a deletion has removed the records")
	return err
}

// read calls use with a reader at a partition's leader, and the bounds of its log. It calls it again if the leader moves.
func (r *run) read(ctx context.Context, from source, use func(_ *committed.Reader, start, end int64) error) error {
	_, err := admin.One(ctx, r.Leaders(), from.TopicPartition, func(n admin.Node) (none admin.Done, _ error) {
		reader := &committed.Reader{
			Name: fmt.Sprint("broker ", n.ID), Task: "--dropped", Ask: n.Request, Timeout: r.Timeout,
			Topic: from.Topic, TopicID: from.topicID, Partition: from.Partition, IncludesUncommitted: true,
		}
		start, err := reader.LogStart(ctx)
		if err != nil {
			return none, err
		}
		ends, err := reader.LeaderWatermarks(ctx)
		if err != nil {
			return none, err
		}
		return none, use(reader, start, ends.High)
	})
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", from.TopicPartition, err)
	}
	return nil
}

func (r *run) nameGone(from source, offsets []int64, why string) {
	if len(offsets) > 0 {
		r.LeaveOut("cannot print "+plural.Count(len(offsets), "job")+" of "+command.Printable(from.String()),
			fmt.Errorf("%s, and the letters have no copy; offsets %s", why, ranges(offsets)))
	}
}

// ranges prints sorted offsets, as in "3-7, 12".
func ranges(offsets []int64) string {
	var parts []string
	for len(offsets) > 0 {
		n := 1
		for n < len(offsets) && offsets[n] == offsets[n-1]+1 {
			n++
		}
		part := fmt.Sprint(offsets[0])
		if n > 1 {
			part += fmt.Sprint("-", offsets[n-1])
		}
		parts = append(parts, part)
		offsets = offsets[n:]
	}
	return strings.Join(parts, ", ")
}

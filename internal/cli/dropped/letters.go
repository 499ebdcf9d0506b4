package dropped

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/committed"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
)

// This file reads the letters, up to the ends that their topics have when it starts on them.

var errNoPages = errors.New("--dropped needs a broker that runs Ottla 0.15.0 or later")

// readInternalTopic also returns the name of the group's own topic, if it has one.
func (r *run) readInternalTopic(ctx context.Context) (ownTopic string, _ error) {
	for end := int64(math.MaxInt64); r.position.Internal.Offset < end; {
		page, err := r.nextPage(ctx)
		if page != nil {
			ownTopic = page.OwnTopic
		}
		if err != nil {
			return ownTopic, err
		}
		for _, run := range page.Runs {
			r.topicsWithLetters[run.Topic] = true
			from := source{storage.TopicPartition{Topic: run.Topic, Partition: run.Partition}, run.TopicID}
			for offset := run.First; offset <= run.Last && r.selects(run.Topic); offset++ {
				r.pointed[from] = append(r.pointed[from], offset)
			}
		}
		r.hidden += page.Hidden
		end = min(end, page.End)
		r.position.Internal = page.Next
	}
	return ownTopic, nil
}

// pageError is a broker's failure to read the internal topic, which may end with a failover.
type pageError string

func (e pageError) Error() string {
	return fmt.Sprintf("cannot read %s: %s; ottla health checks the cluster", deadletter.Topic, string(e))
}

// nextPage may return a page with its error, for the name of the group's own topic.
func (r *run) nextPage(ctx context.Context) (page *condition.LetterPage, _ error) {
	query := condition.Query{Group: r.Group, Letters: &r.position.Internal}
	mayPass := func(err error) bool { return errors.As(err, new(pageError)) || admin.CauseOf(err) == admin.Silent }
	err := r.Retry(ctx, mayPass, func(bool) error {
		report, err := r.askAnyUpgraded(ctx, query)
		switch {
		case err != nil:
			return err
		case report.Denied:
			return fmt.Errorf("cannot read the letters of group %q: GROUP_AUTHORIZATION_FAILED; this user needs Describe on the group", r.Group)
		}
		page = report.Letters
		if page.Error != "" {
			return pageError(page.Error)
		}
		return nil
	})
	return page, err
}

// askAnyUpgraded goes on to the other brokers if the first runs Kafka or an older Ottla, which ignore the query.
func (r *run) askAnyUpgraded(ctx context.Context, query condition.Query) (*condition.Report, error) {
	hasUnderstood := func(report *condition.Report) bool { return report.Denied || report.Letters != nil }
	report, err := admin.AskForReport(ctx, r.Client, query)
	if err != nil || hasUnderstood(report) {
		return report, err
	}
	brokers, err := r.BrokerIDs(ctx)
	for _, id := range brokers {
		report, failure := admin.One(ctx, r.Nodes(), id, func(n admin.Node) (*condition.Report, error) { return admin.AskForReport(ctx, n, query) })
		if failure == nil && hasUnderstood(report) {
			return report, nil
		}
		err = errors.Join(err, failure)
	}
	return nil, errors.Join(errNoPages, err)
}

func (r *run) readOwnTopic(ctx context.Context, name string) error {
	topic, err := r.DescribeTopics(ctx, []string{name}).Get(name)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.InvalidTopicException):
		r.Tell("Warning: the group's dead-letter topic %q does not exist.", name)
		return nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("cannot read the group's dead-letter topic: TOPIC_AUTHORIZATION_FAILED; this user needs Read on topic %s", name)
	case err != nil:
		return fmt.Errorf("cannot read the group's dead-letter topic %s: %w", name, err)
	}
	for _, partition := range admin.PartitionsOf(topic) {
		letters := source{partition, topic.TopicID}
		err = errors.Join(err, r.read(ctx, letters, func(reader *committed.Reader, start, end int64) error {
			return r.readLetters(ctx, reader, fmt.Sprintf("%s-%d", letters.topicID, letters.Partition), start, end)
		}))
	}
	return err
}

// readLetters reads a partition of the group's own topic, from the position that has a key.
func (r *run) readLetters(ctx context.Context, reader *committed.Reader, key string, start, end int64) error {
	if next := r.position.Own[key]; next <= end { // otherwise the log has lost records, and new ones take their offsets
		start = max(start, next)
	}
	for reader.MoveTo(start); ; reader.Take() {
		letter, err := reader.Peek(ctx, end)
		if err != nil {
			return err
		}
		if letter == nil {
			r.position.Own[key] = end
			return nil
		}
		r.addLetter(letter)
		r.position.Own[key] = letter.Offset + 1
	}
}

// addLetter prints a copy at once, and notes the job of any other letter.
func (r *run) addLetter(letter *kgo.Record) {
	headers := make([]record.Header, len(letter.Headers))
	for i, h := range letter.Headers {
		headers[i] = record.Header{Key: []byte(h.Key), Value: h.Value}
	}
	l, ok := deadletter.Parse(headers)
	if !ok || l.Group != r.Group { // several groups can share the topic
		return
	}
	r.topicsWithLetters[l.Topic] = true
	if !r.selects(l.Topic) {
		return
	}
	j := job{source{storage.TopicPartition{Topic: l.Topic, Partition: l.Partition}, l.TopicID}, l.Offset}
	own := slices.DeleteFunc(letter.Headers, func(h kgo.RecordHeader) bool { return deadletter.IsReserved(h.Key) })
	if letter.Key == nil && letter.Value == nil && len(own) == 0 {
		r.pointed[j.source] = append(r.pointed[j.source], j.offset)
		return
	}
	// Kafka's letters have no topic id, so only the content tells two jobs at the same offset of a recreated topic apart.
	sum := crc32.Update(crc32.ChecksumIEEE(letter.Key), crc32.IEEETable, letter.Value)
	if earlier, isPrinted := r.copied[j]; isPrinted && earlier == sum {
		return
	}
	r.copied[j] = sum
	r.print(&kgo.Record{Topic: l.Topic, Partition: l.Partition, Offset: l.Offset, Key: letter.Key, Value: letter.Value, Headers: own})
}

// warnOfWaitingLetters says nothing if the group's coordinator does not tell soon. Its letters stay readable without one.
func (r *run) warnOfWaitingLetters(ctx context.Context) {
	ctx, cancel := r.Within(ctx, r.ShortWait())
	defer cancel()
	report, _ := admin.One(ctx, r.Coordinators(admin.Groups), r.Group, func(n admin.Node) (*condition.Report, error) {
		return admin.AskForReport(ctx, n, condition.Query{Group: r.Group})
	})
	if report == nil || report.Groups == nil || len(report.Groups.Groups) == 0 {
		return
	}
	if q := report.Groups.Groups[0].Queue; q != nil && q.WaitingLetters > 0 && q.Obstacle != "" {
		r.Tell("Warning: a later run prints %s whose letters wait, because %s.", plural.Count(q.WaitingLetters, "more job"), command.Printable(q.Obstacle))
	}
}

package mirror

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/committed"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

// interruption is a failure to reach a partition's leader.
type interruption struct{ error }

// isTransient reports whether a new attempt may not meet an error.
func isTransient(err error) bool {
	return errors.As(err, new(interruption)) || errors.As(err, new(committed.NoRecordsError)) ||
		kerr.IsRetriable(err) || errors.Is(err, kerr.OffsetOutOfRange)
}

// reader reads the committed records of one side of a partition from its leader.
type reader struct {
	committed.Reader
	client *admin.Client

	leader                       int32
	hasFullISR                   bool
	start, stable, highWatermark int64
}

func newReader(client *admin.Client, side, topic string, index int32) *reader {
	r := &reader{client: client}
	r.Reader = committed.Reader{Name: side, Ask: r.askLeader, Timeout: client.Timeout, Topic: topic, Partition: index}
	return r
}

func isCompacted(ctx context.Context, client *admin.Client, topic string) (bool, error) {
	policy, err := client.ConfigValues(ctx, kmsg.ConfigResourceTypeTopic, "cleanup.policy", []string{topic}).Get(topic)
	return strings.Contains(policy, "compact"), err
}

func (r *reader) askLeader(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := r.client.AskNode(ctx, r.leader, kmsg.NameForKey(req.Key()), req)
	if err != nil {
		return nil, interruption{fmt.Errorf("broker %d of %s: %w", r.leader, r.Name, err)}
	}
	return resp, nil
}

// logEnd returns the leader's log end offset, which includes the records that are not committed. If the broker
// refuses such requests, the high watermark stands for it, but only while no replica is outside the ISR.
func (r *reader) logEnd(ctx context.Context) (int64, error) {
	debugging := r.Reader
	debugging.MayBeFollower = true
	w, err := debugging.LeaderWatermarks(ctx)
	var code *kerr.Error
	switch isRefused := errors.As(err, &code) && source.RefusesLogEnd(code.Code); {
	case isRefused && r.hasFullISR:
		return r.highWatermark, nil
	case isRefused:
		return 0, fmt.Errorf("%s hides its log end offset and has a replica outside the ISR, so it may have records that it cannot commit", r.Name)
	case err != nil:
		return 0, fmt.Errorf("the log end offset is unknown: %w", err)
	}
	return w.High, nil
}

// open finds the partition's leader and its offsets.
func (r *reader) open(ctx context.Context) error {
	metadata, err := r.client.Metadata(ctx, "Metadata", []string{r.Topic})
	if err != nil {
		return err
	}
	r.leader = -1
	for _, t := range metadata.Topics {
		if err := r.Check(t.ErrorCode); err != nil {
			return err
		}
		for _, p := range t.Partitions {
			if p.Partition == r.Partition {
				r.TopicID, r.leader, r.hasFullISR = t.TopicID, p.Leader, len(p.ISR) >= len(p.Replicas)
			}
		}
	}
	if r.leader < 0 {
		return interruption{fmt.Errorf("%s has no leader for it", r.Name)}
	}
	if r.start, err = r.LogStart(ctx); err != nil {
		return err
	}
	w, err := r.LeaderWatermarks(ctx)
	r.stable, r.highWatermark = w.LastStable, w.High
	return err
}

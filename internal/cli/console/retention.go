package console

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/duration"
)

const keptForEver = time.Duration(math.MaxInt64)

// newAgeCheck returns a function that refuses a timestamp for which the topic's retention has passed. The broker would
// acknowledge such a record, and could delete it seconds later. The first call asks the cluster.
func newAgeCheck(ctx context.Context, client *admin.Client, topic string) func(time.Time) error {
	retention := sync.OnceValues(func() (time.Duration, error) { return readRetention(ctx, client, topic) })
	return func(timestamp time.Time) error {
		kept, err := retention()
		if err != nil {
			return fmt.Errorf("cannot tell how long topic %s keeps records: %w", topic, produceError(err))
		}
		if time.Since(timestamp) <= kept {
			return nil
		}
		return fmt.Errorf("its timestamp, %s, is older than retention.ms=%d of topic %s, so the broker would delete the record; "+
			"raise that retention, or remove the timestamps, as with jq -c 'del(.timestamp)'",
			timestamp.UTC().Format(time.RFC3339), kept.Milliseconds(), topic)
	}
}

// readRetention returns keptForEver unless the topic deletes records by their own timestamps, and the user may know that.
func readRetention(ctx context.Context, client *admin.Client, topic string) (time.Duration, error) {
	query := admin.ConfigQuery{Type: kmsg.ConfigResourceTypeTopic, Keys: []string{"cleanup.policy", "retention.ms", "message.timestamp.type"}}
	var configs []admin.Config
	isAbsent := func(err error) bool { return errors.Is(err, kerr.UnknownTopicOrPartition) }
	err := client.Retry(ctx, isAbsent, func(isRetry bool) (err error) {
		if isRetry {
			if err := createOnFirstUse(ctx, client, topic); err != nil {
				return err
			}
		}
		configs, err = client.DescribeConfigs(ctx, query, []string{topic}).Get(topic)
		return err
	})
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return keptForEver, nil
	} else if err != nil {
		return 0, err
	}
	ms, err := strconv.ParseInt(admin.ValueOf(configs, "retention.ms"), 10, 64)
	deletes := strings.Contains(admin.ValueOf(configs, "cleanup.policy"), "delete")
	isKnownLimit := err == nil && ms >= 0
	if !isKnownLimit || !deletes || admin.ValueOf(configs, "message.timestamp.type") == "LogAppendTime" {
		return keptForEver, nil
	}
	return duration.Millis(ms), nil
}

// createOnFirstUse asks for a topic as a producer does, so that the cluster creates it if its settings say so.
func createOnFirstUse(ctx context.Context, client *admin.Client, topic string) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	req.AllowAutoTopicCreation = true
	_, err := client.Ask(ctx, "metadata", req)
	return err
}

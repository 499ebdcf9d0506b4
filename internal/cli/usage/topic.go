package usage

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/group"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/topicpolicy"
	"github.com/ottla-io/ottla/internal/traffic"
)

// topicFacts is all that explain topic shows. A nil field is unknown.
type topicFacts struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Size       size   `json:"size"`
	DiskSize   size   `json:"diskSize"`
	// NewestRecord is also nil for an empty topic.
	NewestRecord *time.Time        `json:"newestRecord"`
	Retention    map[string]string `json:"retention"`
	IsProtected  *bool             `json:"isProtected"`
	usesJSON
	Groups        []group.TopicReader `json:"groups"`
	HasAuthorizer *bool               `json:"hasAuthorizer"`
	ACLs          []admin.ACLJSON     `json:"acls"`

	counted       counted
	retentionNote string // says where the replicas differ
	isEmpty       bool
	hasAllGroups  bool
}

func (r *run) explainTopic(ctx context.Context, name string) error {
	topic, err := r.DescribeTopics(ctx, []string{name}).Get(name)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.InvalidTopicException):
		return fmt.Errorf("topic %q does not exist; ottla explain topic without a name lists the topics", name)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("cannot describe topic %q: TOPIC_AUTHORIZATION_FAILED; this user needs Describe on the topic", name)
	case err != nil:
		return fmt.Errorf("cannot describe topic %q: %w", name, err)
	}
	b, err := r.listBrokers(ctx)
	if err != nil {
		return err
	}
	f := &topicFacts{Topic: name, Partitions: len(topic.Partitions)}
	var gathering sync.WaitGroup
	gathering.Go(func() { f.Size, f.DiskSize = r.readSizes(ctx, b).of(topic) })
	gathering.Go(func() { f.counted = r.count(ctx, b, traffic.Query{Topic: name}) })
	gathering.Go(func() { r.readNewestRecord(ctx, topic, f) })
	gathering.Go(func() { r.readRetention(ctx, topic, b, f) })
	gathering.Go(func() { r.readProtection(ctx, f) })
	gathering.Go(func() { r.readGroups(ctx, f) })
	gathering.Go(func() { r.readACLs(ctx, f) })
	gathering.Wait()
	if r.JSON == nil {
		f.print(r.Out)
		return nil
	}
	f.usesJSON = f.counted.json()
	r.JSON.Add(f)
	return nil
}

// readNewestRecord finds the largest timestamp, which tells of writes before the brokers' last start.
func (r *run) readNewestRecord(ctx context.Context, topic kmsg.MetadataResponseTopic, f *topicFacts) {
	times := r.Timestamps(ctx, admin.PartitionsOf(topic), admin.OffsetTimes["max-timestamp"])
	if err := times.Failures("partition"); err != nil {
		r.leaveOut("the newest record", err)
		return
	}
	newest := int64(-1)
	for _, t := range times {
		newest = max(newest, t.Value)
	}
	f.isEmpty = newest < 0
	if !f.isEmpty {
		f.NewestRecord = knownTime(time.UnixMilli(min(newest, lastJSONTime)))
	}
}

// lastJSONTime is the end of the year 9999 in milliseconds. A producer can send any timestamp, but JSON has no later time.
const lastJSONTime = 253_402_300_799_999

func (r *run) readProtection(ctx context.Context, f *topicFacts) {
	const key = config.ProtectedTopicsKey
	pattern, err := r.ConfigValues(ctx, kmsg.ConfigResourceTypeBroker, key, []string{""}).Get("")
	if err != nil {
		r.leaveOut("the protection, which needs DescribeConfigs on the cluster", err)
		return
	}
	f.IsProtected = new(topicpolicy.New(map[string]string{key: pattern}).Protects(f.Topic))
}

func (r *run) readGroups(ctx context.Context, f *topicFacts) {
	var err error
	f.Groups, err = group.TopicReaders(ctx, r.Client, f.Topic)
	r.leaveOut("groups", err)
	f.hasAllGroups = err == nil
	if f.Groups == nil && f.hasAllGroups {
		f.Groups = []group.TopicReader{}
	}
}

func (r *run) readACLs(ctx context.Context, f *topicFacts) {
	bindings, err := r.CoveringACLs(ctx, acl.ResourceTopic, f.Topic)
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		r.leaveOut("the ACLs, which need Describe on the cluster", err)
		return
	}
	f.HasAuthorizer = new(err == nil)
	f.ACLs = []admin.ACLJSON{}
	for _, b := range bindings {
		f.ACLs = append(f.ACLs, admin.NewACLJSON(b))
	}
}

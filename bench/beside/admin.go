package beside

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// patience bounds a wait. Many JVMs need minutes to start on a small machine.
const patience = 5 * time.Minute

// Retry repeats try until it succeeds. It returns the last error when ctx ends, or after five minutes.
func Retry(ctx context.Context, interval time.Duration, try func() error) error {
	for deadline := time.Now().Add(patience); ; time.Sleep(interval) {
		if err := try(); err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
}

// Until is Retry for a condition.
func Until(ctx context.Context, what string, interval time.Duration, holds func() bool) error {
	return Retry(ctx, interval, func() error {
		if holds() {
			return nil
		}
		return errors.Join(errors.New("gave up waiting for "+what), ctx.Err())
	})
}

// Metadata describes the brokers and the given topics. Unlike kadm, it uses no cache.
func Metadata(ctx context.Context, via kmsg.Requestor, topics ...string) (*kmsg.MetadataResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, t := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &t})
	}
	return req.RequestWith(ctx, via)
}

// IsInSync reports whether all partitions of the topics have a leader, and all their replicas in the ISR.
func IsInSync(ctx context.Context, via kmsg.Requestor, topics ...string) bool {
	md, err := Metadata(ctx, via, topics...)
	if err != nil {
		return false
	}
	lacksReplica := func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 || len(p.ISR) < len(p.Replicas) }
	return !slices.ContainsFunc(md.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return t.ErrorCode != 0 || slices.ContainsFunc(t.Partitions, lacksReplica)
	})
}

// Topic describes a topic to create.
type Topic struct {
	Name       string
	Partitions int
	// The partitions take the lists of On in turn. Without any, the controller places Replicas.
	On       [][]int32
	Replicas int16
	Settings map[string]string
}

// Create sends one CreateTopics request.
func (t Topic) Create(ctx context.Context, via kmsg.Requestor) error {
	topic := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: int32(t.Partitions), ReplicationFactor: t.Replicas}
	if len(t.On) > 0 {
		topic.NumPartitions, topic.ReplicationFactor = -1, -1
		for p := range t.Partitions {
			topic.ReplicaAssignment = append(topic.ReplicaAssignment,
				kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: t.On[p%len(t.On)]})
		}
	}
	for key, value := range t.Settings {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: 60_000}
	resp, err := req.RequestWith(ctx, via)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("create topic %s: %w", t.Name, err)
	}
	return nil
}

// QuorumLeader asks a broker for the leader and the epoch of the metadata quorum.
func QuorumLeader(ctx context.Context, via kmsg.Requestor) (leader, epoch int32, err error) {
	req := &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}},
	}}
	resp, err := req.RequestWith(ctx, via)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("describe the quorum: %w", err)
	}
	p := resp.Topics[0].Partitions[0]
	return p.LeaderID, p.LeaderEpoch, kerr.ErrorForCode(p.ErrorCode)
}

// Get returns a page of an HTTP listener on loopback.
func Get(addr, path string) ([]byte, error) {
	client := http.Client{Timeout: patience}
	resp, err := client.Get("http://" + addr + path)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get %s: %s", path, resp.Status)
	}
	return io.ReadAll(resp.Body)
}

package sim_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// endlessWaits are the durations that a cluster has to wait out before it can work.
var endlessWaits = map[string]bool{"broker.heartbeat.interval.ms": true, "group.coordinator.append.linger.ms": true}

// People write "for ever" as a setting's largest value. Each duration of the table of settings gets
// that value, and also 300 years, which wrap around to a long negative time.
func TestLargestDurations(t *testing.T) {
	thorough.Only(t)
	checked := 0
	for _, def := range slices.Concat(config.Defs(config.ScopeNode), config.Defs(config.ScopeTopic)) {
		if config.TimeUnit(def.Name) == 0 {
			continue
		}
		checked++
		for _, value := range longestValues(def) {
			setting := fmt.Sprint(def.Name, "=", value)
			t.Run(setting, func(t *testing.T) {
				harm, err := harmOf(def.Scope, setting)
				switch {
				case errors.Is(err, errRefused) && strings.Contains(err.Error(), def.Name):
					t.Log(err) // by a rule between two settings
				case endlessWaits[def.Name] != (err != nil):
					t.Errorf("got the error %v; an endless wait is expected: %t", err, endlessWaits[def.Name])
				case len(harm) > 0:
					t.Error(harm)
				}
			})
		}
	}
	t.Logf("%d durations", checked)
}

// These settings show that the scenario of TestLargestDurations notices each harm.
func TestShortDurationsDoHarm(t *testing.T) {
	thorough.Only(t)
	for setting, want := range map[string]string{
		"log.retention.ms=1000":                "records expired",
		"log.cleaner.delete.retention.ms=1000": "tombstone expired",
		"offsets.retention.minutes=1":          "offset expired",
		"transactional.id.expiration.ms=1000":  "transactional id expired",
		"producer.id.expiration.ms=1000":       "producer expired",
		"metadata.max.idle.interval.ms=1":      "busy loop",
	} {
		harm, err := harmOf(config.ScopeNode, setting)
		if err != nil || !slices.Contains(harm, want) {
			t.Errorf("%s: got %v and the error %v, want %s", setting, harm, err, want)
		}
	}
}

func TestOffsetsAndTombstonesKeptForEver(t *testing.T) {
	for _, setting := range []string{"offsets.retention.minutes=2147483647", "log.cleaner.delete.retention.ms=9223372036854775807"} {
		if harm, err := harmOf(config.ScopeNode, setting); err != nil || len(harm) > 0 {
			t.Errorf("%s: got %v and the error %v", setting, harm, err)
		}
	}
}

func longestValues(def *config.Def) []int64 {
	largest := map[config.Type]int64{config.TypeShort: math.MaxInt16, config.TypeInt: math.MaxInt32, config.TypeLong: math.MaxInt64}[def.Type]
	if _, limit, isBounded := strings.Cut(def.Valid, ",...,"); isBounded {
		_, _ = fmt.Sscanf(limit, "%d]", &largest) // the table's own text
	}
	threeCenturies := 300 * int64(365*day/config.TimeUnit(def.Name))
	if threeCenturies < largest {
		return []int64{largest, threeCenturies}
	}
	return []int64{largest}
}

var errRefused = errors.New("the setting is refused")

// expiryRun is a cluster with one of everything that can expire.
type expiryRun struct {
	*WorkloadRun
	harm []string
}

const (
	tombstoneTopic = "tombstones"
	// expiryEvents is several times the number of events in an ordinary run.
	expiryEvents = 100_000
)

// harmOf runs a cluster with a setting for over a minute. It returns what expired or timed out, or an
// error if the cluster did not work.
func harmOf(scope config.Scope, setting string) ([]string, error) {
	settings := []string{
		"log.retention.check.interval.ms=2000", "log.cleaner.backoff.ms=2000", "log.cleaner.io.buffer.size=4096",
		"offsets.retention.check.interval.ms=2000", "producer.id.expiration.check.interval.ms=2000",
		"transaction.remove.expired.transaction.cleanup.interval.ms=2000", "log.cleaner.min.cleanable.ratio=0.001",
	}
	var topicSettings []string
	if scope == config.ScopeTopic {
		topicSettings = []string{setting}
	} else {
		settings = append(settings, setting)
	}
	c, err := NewClusterOf(1, envsim.Options{}, Layout{Controllers: 1, Brokers: 2, Settings: settings})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errRefused, err)
	}
	r := &expiryRun{WorkloadRun: &WorkloadRun{Cluster: c}}
	defer r.release()
	if err := r.StartAll(); err != nil {
		return nil, err
	}
	if err := r.createTopics(topicSettings); err != nil {
		return nil, err
	}
	r.Spawn("client", r.useAndCheck)
	hasEnded := r.RunUntil(3*time.Minute, func() bool { return r.Active == 0 || r.Violation != nil || r.Events() > expiryEvents })
	switch {
	case r.Events() > expiryEvents:
		return []string{"busy loop"}, nil
	case !hasEnded:
		return nil, errors.New("the client is stuck")
	}
	return r.harm, errors.Join(r.Violation, r.FirstFault())
}

func (r *expiryRun) release() {
	for _, stop := range r.Stops {
		stop()
	}
	r.Release()
}

func (r *expiryRun) createTopics(settings []string) error {
	compacted := []string{"cleanup.policy=compact"}
	if !slices.ContainsFunc(settings, func(s string) bool { return strings.HasPrefix(s, "segment.ms=") }) {
		compacted = append(compacted, "segment.ms=1000")
	}
	err := r.CreateTopic(WorkloadTopic, 1, 2, settings...)
	if errors.Is(err, kerr.InvalidConfig) {
		return fmt.Errorf("%w: %v: %w", errRefused, settings, err)
	}
	return errors.Join(err, r.CreateTopic(tombstoneTopic, 1, 2, append(compacted, settings...)...),
		r.CreateTopic(group.OffsetsTopic, 1, 2, "cleanup.policy=compact"), r.CreateTopic(txn.StateTopic, 1, 2, "cleanup.policy=compact"))
}

func (r *expiryRun) useAndCheck(a *Actor) {
	r.write(a, WorkloadTopic, "key", []byte("value"), tableProducer)
	r.write(a, tombstoneTopic, "deleted", nil, -1)
	commit := protocol.NewOffsetCommitRequest()
	commit.GroupId = "g"
	commit.Topics = []protocol.OffsetCommitRequestTopic{{Name: WorkloadTopic, Partitions: []protocol.OffsetCommitRequestPartition{{CommittedOffset: 1}}}}
	_, err := Retry(a, a.Leader(group.OffsetsTopic, 0), 8, commit, func(r *protocol.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	a.Fail(err)
	transactional := r.initProducer(a)
	epoch := r.NewestImage().Topics.Partition(WorkloadTopic, 0).PartitionEpoch

	for end := a.Now() + 70*time.Second; a.Now() < end; a.Sleep(10 * time.Second) {
		r.write(a, tombstoneTopic, "other", []byte("value"), -1) // so that the cleaner has work
	}

	r.note("records expired", r.firstKey(a, WorkloadTopic) != "key")
	r.note("tombstone expired", r.firstKey(a, tombstoneTopic) != "deleted")
	r.note("offset expired", r.committed(a) != 1)
	r.note("transactional id expired", r.initProducer(a) != transactional)
	r.note("producer expired", !r.hasProducer(a))
	r.note("replica timed out", r.NewestImage().Topics.Partition(WorkloadTopic, 0).PartitionEpoch != epoch)
}

func (r *expiryRun) note(harm string, hasHappened bool) {
	if hasHappened {
		r.harm = append(r.harm, harm)
	}
}

func (r *expiryRun) write(a *Actor, topic, key string, value []byte, producerID int64) {
	b := record.NewBuilder(0, record.None)
	if producerID >= 0 {
		b.SetProducer(producerID, 0, 0)
	}
	b.Append(a.Client.Now().UnixMilli(), []byte(key), value)
	batch, err := b.Build()
	a.Fail(err)
	req := &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
	}}
	_, err = Retry(a, a.Leader(topic, 0), 9, req, func(r *protocol.ProduceResponse) int16 { return r.Responses[0].PartitionResponses[0].ErrorCode })
	a.Fail(err)
}

// initProducer returns the producer id of a transactional id, which changes if the id has expired.
func (r *expiryRun) initProducer(a *Actor) int64 {
	req := &protocol.InitProducerIdRequest{TransactionalId: new("id"), TransactionTimeoutMs: 4000, ProducerId: -1, ProducerEpoch: -1}
	resp, err := Retry(a, a.Leader(txn.StateTopic, 0), 5, req, func(r *protocol.InitProducerIdResponse) int16 { return r.ErrorCode })
	a.Fail(err)
	return resp.ProducerId
}

// firstKey returns the key of the record at offset 0, or "" if that record is gone.
func (r *expiryRun) firstKey(a *Actor, topic string) string {
	resp, _ := Retry(a, a.Leader(topic, 0), 12, FetchRequest(topic, 0, 0), func(r *protocol.FetchResponse) int16 { // OFFSET_OUT_OF_RANGE has no records
		return r.Responses[0].Partitions[0].ErrorCode
	})
	batch, _, err := record.Next(resp.Responses[0].Partitions[0].Records)
	if err != nil {
		return ""
	}
	var first record.Record
	if it := batch.Iter(nil); !it.Next(&first) || first.Offset != 0 {
		return ""
	}
	return string(first.Key)
}

func (r *expiryRun) committed(a *Actor) int64 {
	req := &protocol.OffsetFetchRequest{GroupId: "g", Topics: []protocol.OffsetFetchRequestTopic{{Name: WorkloadTopic, PartitionIndexes: []int32{0}}}}
	resp, err := Retry(a, a.Leader(group.OffsetsTopic, 0), 7, req, func(r *protocol.OffsetFetchResponse) int16 { return r.ErrorCode })
	a.Fail(err)
	return resp.Topics[0].Partitions[0].CommittedOffset
}

func (r *expiryRun) hasProducer(a *Actor) bool {
	req := &protocol.DescribeProducersRequest{Topics: []protocol.DescribeProducersRequestTopicRequest{{Name: WorkloadTopic, PartitionIndexes: []int32{0}}}}
	resp, err := Retry(a, a.Leader(WorkloadTopic, 0), 0, req, func(r *protocol.DescribeProducersResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	a.Fail(err)
	return len(resp.Topics[0].Partitions[0].ActiveProducers) > 0
}

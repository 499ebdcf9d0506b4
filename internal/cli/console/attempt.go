package console

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/command"
)

const (
	noticeDelay   = 5 * time.Second
	checkInterval = 50 * time.Millisecond
)

var (
	errNoMetadata      = errors.New("the topic does not exist, or no broker responded within max.block.ms")
	errInterrupted     = errors.New("interrupted while the topic did not exist, or no broker responded")
	errDeliveryTimeout = errors.New("the partition had no reachable leader, or too few in-sync replicas, for delivery.timeout.ms")
)

// attempt is one chunk in the client. Cancelling it fails those that still wait.
type attempt struct {
	context.Context
	cancel   context.CancelCauseFunc
	assigned chan struct{} // closed when each record has a partition, or has failed
	dead     deadPartitions
	age      time.Duration // how long ago the last record was read

	mu         sync.Mutex
	unassigned int
	ofDead     int64         // the records of dead partitions that still wait
	leaderless []*kgo.Record // without a reachable leader; only with acks=0
	failed     map[*kgo.Record]error
}

// buffer hands a chunk to the client, and waits until each record has a partition. The client starts sending
// only at a flush, so that no record overtakes a refused one.
func (s *sender) buffer(chunk []*kgo.Record) *attempt {
	a := &attempt{dead: s.dead, assigned: make(chan struct{}), unassigned: len(chunk), failed: map[*kgo.Record]error{}}
	a.Context, a.cancel = context.WithCancelCause(context.Background())
	a.age = time.Since(originOf(chunk[len(chunk)-1]).readAt)
	promise := a.end
	for _, r := range chunk {
		originOf(r).attempt = a
		s.client.Produce(a, r, promise)
	}
	notice := time.After(noticeDelay)
	timeout := time.After(s.settings.Millis("max.block.ms"))
	interrupted := s.interrupted
	cause := errNoMetadata
	for {
		select {
		case <-a.assigned:
			return a
		case <-notice:
			fmt.Fprintf(s.stderr, "still waiting for the metadata of topic %s, at most for max.block.ms; "+
				"check the topic, the address, and whether the broker needs TLS or SASL\n", chunk[0].Topic)
			s.explainRefusedCreation(chunk[0].Topic)
		case <-interrupted:
			interrupted = nil
			timeout = time.After(time.Second)
			cause = errInterrupted
		case <-timeout:
			s.timedOut.metadata = cause
			a.cancel(cause)
		}
	}
}

// flush sends an attempt's records until each is acknowledged or has failed. delivery.timeout.ms counts from
// the last progress, so that a slow link loses nothing, however large the chunk is.
func (s *sender) flush(a *attempt) {
	defer a.cancel(nil)
	flushed := make(chan error, 1)
	go func() { flushed <- s.client.Flush(context.Background()) }()
	notice := time.After(noticeDelay)
	check := time.Tick(checkInterval)
	waiting := s.client.BufferedProduceRecords()
	lastProgress := time.Now()
	for {
		select {
		case <-flushed:
			return
		case <-notice:
			fmt.Fprintln(s.stderr, "still waiting for an acknowledgement, at most for delivery.timeout.ms; "+
				"ottla topics --describe shows whether each partition has a leader and min.insync.replicas, "+
				"and ottla explain problems whether a broker is at a limit")
		case <-check:
			if left := s.client.BufferedProduceRecords(); left < waiting && a.Err() == nil {
				waiting = left
				lastProgress = time.Now()
			}
			if patience := s.patience(a, waiting); time.Since(lastProgress) >= patience {
				s.timedOut.delivery = s.timedOut.delivery || patience > deadPartitionWait
				a.cancel(errDeliveryTimeout)
				s.client.ForceMetadataRefresh() // without a leader, only that makes the client check the context
			}
		}
	}
}

// patience returns how long a flush goes on without progress, while so many records wait.
func (s *sender) patience(a *attempt, waiting int64) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	timeout := s.settings.Millis("delivery.timeout.ms")
	if waiting == a.ofDead {
		return min(max(deadPartitionWait, timeout-a.age), timeout)
	}
	return timeout
}

// takeBack empties a client with acks=0, and returns the records that no leader has got. The end of the
// previous flush can have sent a few.
func (s *sender) takeBack(a *attempt, chunk []*kgo.Record) []*kgo.Record {
	defer a.cancel(nil)
	if len(a.leaderless) == len(chunk) {
		// No record is on its way to a leader. The call below alone would wait for a metadata
		// request, which takes a second or more if no broker is up.
		s.client.UnsafeAbortBufferedRecords()
	}
	_ = s.client.AbortBufferedRecords(context.Background()) // only its context can fail it
	return slices.DeleteFunc(slices.Clone(chunk), func(r *kgo.Record) bool {
		return a.failed[r] == nil && !slices.Contains(a.leaderless, r)
	})
}

// OnProduceRecordPartitioned implements kgo.HookProduceRecordPartitioned.
func (s *sender) OnProduceRecordPartitioned(r *kgo.Record, broker int32) {
	a := originOf(r).attempt
	a.mu.Lock()
	defer a.mu.Unlock()
	if s.unacknowledged {
		_, _, err := s.client.PartitionLeader(r.Topic, r.Partition)
		if broker < 0 || errors.Is(err, kerr.LeaderNotAvailable) || s.timedOut.unreachable[r.Partition] {
			a.leaderless = append(a.leaderless, r)
		}
	}
	if a.dead.has(r.Partition) {
		a.ofDead++
	}
	a.countAssigned()
}

// end is the promise of every record.
func (a *attempt) end(r *kgo.Record, err error) {
	if a.dead.has(r.Partition) {
		a.mu.Lock()
		a.ofDead--
		a.mu.Unlock()
	}
	if err == nil {
		return
	}
	if a.Err() != nil {
		err = context.Cause(a)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failed[r] = err
	a.countAssigned()
}

func (a *attempt) countAssigned() {
	a.unassigned--
	if a.unassigned == 0 {
		close(a.assigned)
	}
}

// explainRefusedCreation prints the rule that keeps a topic from being created on first use, if there
// is one. A Metadata response says only that the topic is unknown. No topic is created here.
func (s *sender) explainRefusedCreation(topic string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.ValidateOnly = true
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}}
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return
	}
	for _, t := range resp.Topics {
		if t.ErrorCode == kerr.PolicyViolation.Code && t.ErrorMessage != nil {
			fmt.Fprintf(s.stderr, "the cluster refuses to create %s\n", command.Printable(*t.ErrorMessage))
		}
	}
}

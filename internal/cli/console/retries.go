package console

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A flight applies the setting retries itself, because franz-go's limit also counts failed
// connections and missing leaders. NOT_ENOUGH_REPLICAS uses up a retry. Without idempotence, so does
// each failure after which the log may have the batch, since its retry would be a duplicate.

var errNoResponse = errors.New("the broker did not respond, and no retry is left")

// retriedPartition matches a partition, its base offset and its error in franz-go's summary of a Produce
// response, the only place where the library reports retried errors. A "move" has no error's name; it is
// NOT_LEADER_OR_FOLLOWER with a new leader.
var retriedPartition = regexp.MustCompile(`(\d+)\{(?:retrying|move:[-\d:]+)@(-?\d+),\d+(?:\((\w+):)?`)

// countedError returns the error of a name if it uses up a retry, and otherwise nil.
func (f *flight) countedError(name string, appended bool) error {
	counted := []*kerr.Error{kerr.NotEnoughReplicas}
	if f.settings.RetryCanDuplicate() {
		counted = append(counted, kerr.RequestTimedOut, kerr.NotEnoughReplicasAfterAppend, kerr.KafkaStorageError)
	}
	if f.settings.RetryCanDuplicate() && appended { // a leader can resign while it waits for its followers
		counted = append(counted, kerr.NotLeaderForPartition)
	}
	for _, err := range counted {
		if err.Message == name {
			return err
		}
	}
	return nil
}

// Level implements kgo.Logger.
func (*flight) Level() kgo.LogLevel { return kgo.LogLevelDebug }

// Log implements kgo.Logger. It counts the errors of a Produce response.
func (f *flight) Log(_ kgo.LogLevel, message string, attributes ...any) {
	if message != "produced" {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, match := range retriedPartition.FindAllStringSubmatch(fmt.Sprint(attributes...), -1) {
		partition, _ := strconv.ParseInt(match[1], 10, 32)
		appended := match[2] != "-1"
		if err := f.countedError(cmp.Or(match[3], kerr.NotLeaderForPartition.Message), appended); err != nil {
			f.countFailure(int32(partition), err)
		}
	}
}

// OnBrokerRead implements kgo.HookBrokerRead. It counts a lost Produce response against the
// partitions of that broker.
func (f *flight) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if err == nil || key != kmsg.Produce.Int16() || !f.settings.RetryCanDuplicate() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	partitions := map[int32]bool{}
	for _, d := range f.deliveries {
		if !d.assigned || d.done {
			continue
		}
		leader, _, _ := f.client.PartitionLeader(d.record.Topic, d.record.Partition)
		if broker.NodeID == leader || broker.NodeID == d.broker {
			partitions[d.record.Partition] = true
		}
	}
	for partition := range partitions {
		f.countFailure(partition, errNoResponse)
	}
}

// countFailure cancels a partition's records once its failures exceed the setting retries.
func (f *flight) countFailure(partition int32, cause error) {
	f.failures[partition]++
	if f.failures[partition] <= f.settings.Long("retries") {
		return
	}
	for _, d := range f.deliveries {
		if d.assigned && d.record.Partition == partition {
			d.cancel(cause)
		}
	}
}

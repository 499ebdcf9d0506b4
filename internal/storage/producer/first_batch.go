package producer

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

// A partition that has never had a record can get a sequence above 0 for two reasons:
//
//   - The batch has overtaken one that was refused while the leader was not ready. If it were appended,
//     the earlier batch would be out of order for good (KAFKA-15591).
//   - The producer has outlived the partition's records: the topic was recreated, or an empty replica
//     was elected. No earlier batch will come, and OUT_OF_ORDER_SEQUENCE_NUMBER is fatal to librdkafka.
//
// A producer retries its oldest batch first, so one retriable error is right in both cases.

// maxRefusedFirst bounds State.refusedFirst. Further producers start at any sequence.
const maxRefusedFirst = 64

// firstAttempt identifies a producer within one leader epoch. A later leader may have taken its batch.
type firstAttempt struct {
	producerID    int64
	producerEpoch int16
	leaderEpoch   int32
}

// CheckFirst refuses a client's batch with a sequence above 0 once, if the log has never had a record. It
// refuses the producer's later batches too, until that batch or an earlier one arrives.
func (s *State) CheckFirst(b record.Batch, leaderEpoch int32, neverWritten bool) error {
	if !neverWritten && len(s.refusedFirst) == 0 || !b.HasProducerID() || b.IsControl() {
		return nil
	}
	attempt, sequence := firstAttempt{b.ProducerID(), b.ProducerEpoch(), leaderEpoch}, b.BaseSequence()
	switch refused, isRetry := s.refusedFirst[attempt]; {
	case isRetry && sequence <= refused:
		delete(s.refusedFirst, attempt)
		return nil
	case isRetry:
	case !neverWritten || sequence == 0 || len(s.refusedFirst) >= maxRefusedFirst:
		return nil
	default:
		if s.refusedFirst == nil {
			s.refusedFirst = map[firstAttempt]int32{}
		}
		s.refusedFirst[attempt] = sequence
	}
	return fmt.Errorf("sequence %d of producer %d may have overtaken its first batch for this partition; retry in order: %w",
		sequence, b.ProducerID(), kerr.NotLeaderOrFollower)
}

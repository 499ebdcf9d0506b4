package deadletter

import (
	"slices"
	"strconv"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Topic is the internal topic of dead letters. All are in its partition 0, and each batch has those of one
// share-partition. Its readers need not be those of the records, so a letter there is never a copy.
const Topic = "__share_dead_letters"

// The keys of a letter's headers. All but TopicIDKey are Kafka's, which applications match on.
const (
	topicKey     = "__dlq.errors.topic"
	partitionKey = "__dlq.errors.partition"
	offsetKey    = "__dlq.errors.offset"
	groupKey     = "__dlq.errors.group"
	countKey     = "__dlq.errors.delivery.count"
	messageKey   = "__dlq.errors.message"
	TopicIDKey   = "__dlq.errors.topic.id"
)

var keys = []string{topicKey, partitionKey, offsetKey, groupKey, countKey, messageKey, TopicIDKey}

// IsReserved reports whether a header belongs to a letter. The copy of a record leaves out the record's headers of such a key.
func IsReserved(key string) bool { return slices.Contains(keys, key) }

// Letter points to a record that a share group has given up.
type Letter struct {
	Group     string
	Topic     string
	TopicID   uuid.UUID // zero in a letter from Kafka
	Partition int32
	Offset    int64
}

// Headers encodes a letter about a record that was rejected, or else has reached the delivery limit.
func (l Letter) Headers(deliveries int16, wasRejected bool) []record.Header {
	cause := "Offset delivery count exceeded the threshold."
	if wasRejected {
		cause = "Offset rejected by client."
	}
	header := func(key, value string) record.Header { return record.Header{Key: []byte(key), Value: []byte(value)} }
	return []record.Header{
		header(topicKey, l.Topic),
		header(partitionKey, strconv.Itoa(int(l.Partition))),
		header(offsetKey, strconv.FormatInt(l.Offset, 10)),
		header(groupKey, l.Group),
		header(countKey, strconv.Itoa(int(deliveries))),
		header(messageKey, cause),
		header(TopicIDKey, l.TopicID.String()),
	}
}

// Parse is the inverse of Headers. ok is false for a record that is no letter, which may still name a group.
func Parse(headers []record.Header) (l Letter, ok bool) {
	value := func(key string) string {
		for _, h := range slices.Backward(headers) {
			if string(h.Key) == key {
				return string(h.Value)
			}
		}
		return ""
	}
	partition, badPartition := strconv.ParseUint(value(partitionKey), 10, 31)
	offset, badOffset := strconv.ParseUint(value(offsetKey), 10, 62)
	l = Letter{Group: value(groupKey), Topic: value(topicKey), Partition: int32(partition), Offset: int64(offset)}
	var badID error
	if id := value(TopicIDKey); id != "" {
		l.TopicID, badID = uuid.Parse(id)
	}
	return l, l.Group != "" && l.Topic != "" && badPartition == nil && badOffset == nil && badID == nil
}

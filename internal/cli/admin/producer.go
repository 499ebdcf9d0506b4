package admin

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

const roundRobinPartitioner = "org.apache.kafka.clients.producer.RoundRobinPartitioner"

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// producerOptions leaves buffering and delivery timeouts to the console producer, which has its own.
func (s *Settings) producerOptions() ([]kgo.Opt, error) {
	const inFlightKey = "max.in.flight.requests.per.connection"
	acks := kgo.AllISRAcks()
	switch s.String("acks") {
	case "0":
		acks = kgo.NoAck()
	case "1":
		acks = kgo.LeaderAck()
	}
	idempotent := s.Idempotent()
	if !idempotent && s.Has("enable.idempotence") && s.Bool("enable.idempotence") {
		return nil, errors.New("enable.idempotence needs acks=all and at least one retry")
	}
	opts := []kgo.Opt{
		kgo.RequiredAcks(acks),
		kgo.ProducerBatchCompression(codecs[strings.ToLower(s.String("compression.type"))]),
		kgo.ProduceRequestTimeout(s.Millis("request.timeout.ms")),
		kgo.RecordPartitioner(s.Partitioner()),
		kgo.AllowAutoTopicCreation(),
	}
	if !idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	if s.Is("acks", "0") {
		opts = append(opts, kgo.WithHooks(new(refreshOnDisconnect)))
	}
	if s.Is("acks", "0") && s.Long("retries") > 0 {
		s.Ignore("retries", "a broker reports no errors with acks=0")
	}
	if s.role == ConsoleProducer { // franz-go's limit also counts failed connections, so a restart would lose records
		s.Ignore("retries", "this tool retries until delivery.timeout.ms")
		return opts, nil
	}
	if !idempotent {
		opts = append(opts, kgo.MaxProduceRequestsInflightPerBroker(int(s.Long(inFlightKey))))
	} else if s.Long(inFlightKey) != 5 {
		s.Ignore(inFlightKey, "an idempotent producer always allows 5 requests")
	}
	if !s.Is("acks", "0") { // no response could use up a retry, but franz-go also counts failed connections
		opts = append(opts, kgo.RecordRetries(int(s.Long("retries"))))
	}
	return append(opts,
		kgo.ProducerLinger(s.Millis("linger.ms")),
		kgo.RecordDeliveryTimeout(s.Millis("delivery.timeout.ms")),
		kgo.MaxBufferedBytes(int(s.Long("buffer.memory"))),
	), nil
}

// Idempotent reports whether a producer's settings allow idempotence.
func (s *Settings) Idempotent() bool {
	mayRetry := s.role == ConsoleProducer || s.Long("retries") > 0
	return s.Bool("enable.idempotence") && !s.Is("acks", "0") && !s.Is("acks", "1") && mayRetry
}

// Partitioner returns the partitioner that a producer's settings choose.
func (s *Settings) Partitioner() kgo.Partitioner {
	if s.Is("partitioner.class", roundRobinPartitioner) {
		s.Ignore("partitioner.adaptive.partitioning.enable", "partitioner.class is set")
		s.Ignore("partitioner.ignore.keys", "partitioner.class is set")
		return kgo.RoundRobinPartitioner()
	}
	adaptive := s.Bool("partitioner.adaptive.partitioning.enable")
	return kgo.UniformBytesPartitioner(int(s.Long("batch.size")), adaptive, !s.Bool("partitioner.ignore.keys"), nil)
}

// BatchOverheadBytes is about what a batch adds to the contents of its only record.
const BatchOverheadBytes = 88

// BatchLimit returns the options for batches of at most so many bytes. Unlike Java, franz-go
// refuses a record that exceeds the limit.
func BatchLimit(bytes int64) []kgo.Opt {
	const defaultRequestBytes = 100 << 20
	return []kgo.Opt{
		kgo.ProducerBatchMaxBytes(int32(clamp(bytes, minBatchBytes, maxFrameBytes))),
		kgo.BrokerMaxWriteBytes(int32(clamp(bytes+1024, defaultRequestBytes, maxFrameBytes))),
	}
}

// CheckRecordSize returns an error if the producer's own settings forbid a record.
func (s *Settings) CheckRecordSize(bytes int64) error {
	for _, key := range []string{"max.request.size", "buffer.memory"} {
		if bytes+BatchOverheadBytes > s.Long(key) {
			return fmt.Errorf("the record exceeds the producer's %s; raise that to at least %d", key, bytes+BatchOverheadBytes)
		}
	}
	return nil
}

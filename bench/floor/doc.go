// Package floor measures the least that three brokers must do for a small record with acks=all and a tailing consumer.
//
// Each of three relay processes leads a third of the records. It appends a record to one of 30 files, sends it to
// its two followers, waits until both have appended it, and then responds to the producer and to the consumer. That
// is plain Go with a goroutine for each connection, and without a protocol, an index or a checksum.
package floor

const (
	relays, files, producersPerRelay = 3, 30, 20
	// The sizes of a message with a record, and of any other.
	recordBytes, signalBytes = 600, 60
)

// role is the first byte on a connection, and says who has opened it.
type role byte

const (
	leader role = iota
	producer
	consumer
)

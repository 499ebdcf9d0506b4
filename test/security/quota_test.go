package security

import (
	"encoding/binary"
	"errors"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// produceThrottle sends a Produce on a new connection, and returns its throttle time.
func produceThrottle(t *testing.T, addr, clientID string) int32 {
	t.Helper()
	c, req := dialRaw(t, addr), &kmsg.ProduceRequest{Version: 8, Acks: 1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "unknown", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, 100)}}},
	}}
	_, err := c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, req, 1))
	check(t, err)
	var size uint32
	check(t, binary.Read(c, binary.BigEndian, &size))
	body, resp := make([]byte, size), kmsg.ProduceResponse{Version: req.Version}
	_, err = io.ReadFull(c, body)
	check(t, errors.Join(err, resp.ReadFrom(body[4:])))
	return resp.ThrottleMillis
}

// The broker reuses Produce responses, and clients obey any throttle time that they find in one.
func TestThrottleTimeStaysWithItsClient(t *testing.T) {
	t.Parallel()
	n := start(t, "PLAINTEXT")
	tool(t, "configs", "--bootstrap-server", n.addr, "--alter", "--client", "greedy", "--add-config", "producer_byte_rate=1")
	for range 20 {
		eventually(t, "the quota", func() error {
			if produceThrottle(t, n.addr, "greedy") == 0 {
				return errors.New("the client is not throttled")
			}
			return nil
		})
		if ms := produceThrottle(t, n.addr, "other"); ms != 0 {
			t.Fatalf("a client without a quota is told to wait %d ms", ms)
		}
	}
}

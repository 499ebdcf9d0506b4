package requests

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// startWithShareGroup starts a node whose share group g reads topic t from its start. A segment becomes that topic's log.
func startWithShareGroup(t *testing.T, segment []byte) *node {
	onlyOurs(t)
	n := start(t, "share.coordinator.state.topic.num.partitions=1", "group.share.min.heartbeat.interval.ms=100", "group.share.heartbeat.interval.ms=100")
	n.create("t", 1, "retention.ms", "-1")
	if segment != nil {
		n.Kill()
		is(t, "error of the write", os.WriteFile(filepath.Join(n.Data, "t-0", "00000000000000000000.log"), segment, 0o644), nil)
		n.Server = n.Start(t)
	}
	const ofGroup = 32
	is(t, "error of the group's setting", n.put(ofGroup, "g", "share.auto.offset.reset=earliest"), 0)
	return n
}

// checkShareConsumer runs console-share-consumer, and returns how many records the group still gets.
func checkShareConsumer(t *testing.T, n *node, flags string, wantCode int, want string) int64 {
	t.Helper()
	args := strings.Fields("console-share-consumer --topic t --group g --timeout-ms 30000 --bootstrap-server " + n.Bootstrap + " " + flags)
	cmd := exec.CommandContext(t.Context(), servertest.Binary(t), args...)
	if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != wantCode || !strings.Contains(string(out), want) {
		t.Errorf("the consumer ends with %v, want code %d and %q:\n%s", err, wantCode, want, out)
	}
	req := &protocol.DescribeShareGroupOffsetsRequest{Groups: []protocol.DescribeShareGroupOffsetsRequestGroup{{GroupId: "g"}}}
	resp := ask[*protocol.DescribeShareGroupOffsetsResponse](n.dial(), 1, req)
	return resp.Groups[0].Topics[0].Partitions[0].Lag
}

// oldMessage returns a message of format 1.
func oldMessage(offset int64, compression record.Compression, value []byte) []byte {
	m := (&kmsg.MessageV1{Offset: offset, Magic: 1, Attributes: int8(compression), Value: value}).AppendTo(nil)
	binary.BigEndian.PutUint32(m[8:], uint32(len(m)-record.LogOverhead))
	binary.BigEndian.PutUint32(m[12:], crc32.ChecksumIEEE(m[16:]))
	return m
}

// aroundWrapper returns three messages. The second is a gzip wrapper.
func aroundWrapper(compressed []byte) []byte {
	return slices.Concat(oldMessage(0, record.None, []byte("a")), oldMessage(1, record.Gzip, compressed), oldMessage(2, record.None, []byte("c")))
}

func TestAShareConsumerReadsOldMessageFormats(t *testing.T) {
	t.Parallel()
	segment, err := os.ReadFile("../../internal/storage/testdata/legacy/00000000000000000000.log")
	is(t, "error of the read", err, nil)
	n := startWithShareGroup(t, segment)
	is(t, "records that the group still gets", checkShareConsumer(t, n, "--max-messages 64", 0, "total of 64 messages"), 0)
}

func TestAShareConsumerReleasesAWrapperThatItCannotReadToTheEnd(t *testing.T) {
	t.Parallel()
	compressed, err := record.Compress(nil, oldMessage(0, record.None, bytes.Repeat([]byte("b"), 1<<20)), record.Gzip, record.DefaultLevel)
	is(t, "error of Compress", err, nil)
	n := startWithShareGroup(t, aroundWrapper(compressed[:len(compressed)/2]))
	is(t, "records that the group still gets", checkShareConsumer(t, n, "", 1, "cannot read a batch of t-0, and released"), 2)
}

func TestAShareConsumerNamesAWrapperWithNoReadableByte(t *testing.T) {
	t.Parallel()
	n := startWithShareGroup(t, aroundWrapper([]byte("this is not gzip")))
	checkShareConsumer(t, n, "--max-messages 2", 1, "Warning: cannot read a batch of topic t")
}

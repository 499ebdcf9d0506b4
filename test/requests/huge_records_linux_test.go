package requests

import (
	"bytes"
	"encoding/binary"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// hugeBatch returns a small zstd batch with one record of so many MiB, which it never holds in memory.
func hugeBatch(t *testing.T, mib int) []byte {
	compressed := func(b []byte) []byte {
		frame, err := record.Compress(nil, b, record.Zstd, record.DefaultLevel)
		is(t, "error of Compress", err, nil)
		return frame
	}
	fields := binary.AppendVarint([]byte{0, 0, 0, 1}, int64(mib<<20)) // attributes, deltas, a null key, the value's size
	head := append(binary.AppendVarint(nil, int64(len(fields)+mib<<20+1)), fields...)
	b := slices.Concat(batch(1, codec(record.Zstd))[:record.BatchHeaderSize],
		compressed(head), bytes.Repeat(compressed(make([]byte, 1<<20)), mib), compressed([]byte{0}))
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-record.LogOverhead))
	record.Batch(b).UpdateCRC()
	return b
}

func TestToolsGoOnBesideHugeRecords(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	onlyOurs(t)
	n := start(t)
	n.create("t", 2)
	is(t, "error of the huge record", n.produce("t", 0, hugeBatch(t, 500)).ErrorCode, 0)
	for range 16 {
		is(t, "error of a large record", n.produce("t", 1, hugeBatch(t, 30)).ErrorCode, 0)
	}
	n.create("large", 2)
	for i := range int32(24) {
		is(t, "error of a large record", n.produce("large", i%2, hugeBatch(t, 30)).ErrorCode, 0)
	}
	store := " --store file://" + t.TempDir()
	for _, c := range []struct {
		command, want string
		exitCode      int
	}{
		{"backup run --once" + store, "topics=2", 0},
		{"backup verify" + store, "41 records", 0},
		{"consumer-perf-test --topic large --num-records 24", `, 720\.0+, [\d.]+, 24, `, 0},
		{
			"console-consumer --topic t --from-beginning --max-messages 16 --timeout-ms 30000 --formatter-property print.value=false",
			`(?s)t-0: cannot read the batch at offset 0: more than 134217728 .*total of 16 messages`,
			1, // it has skipped a batch
		},
	} {
		cmd := exec.CommandContext(t.Context(), servertest.Binary(t), append(strings.Fields(c.command), "--bootstrap-server", n.Bootstrap)...)
		cmd.Env = append(os.Environ(), "GOMEMLIMIT=256MiB")
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != c.exitCode || !regexp.MustCompile(c.want).Match(out) {
			t.Fatalf("%s: %v, want %q in:\n%.2000s", c.command, err, c.want, out)
		}
		peak := cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss >> 10
		t.Logf("%.16s: %d MiB", c.command, peak)
		var own syscall.Rusage // Linux starts a child's peak at that of its parent
		is(t, "error of getrusage", syscall.Getrusage(syscall.RUSAGE_SELF, &own), nil)
		is(t, c.command+" stays within 400 MiB", peak <= max(400, own.Maxrss>>10), true)
	}
}

func TestTheConsoleConsumerReadsAHugeRecordWithItsFlag(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	onlyOurs(t)
	n := start(t)
	n.create("t", 1)
	is(t, "error of Produce", n.produce("t", 0, hugeBatch(t, 129)).ErrorCode, 0)
	out, err := exec.CommandContext(t.Context(), servertest.Binary(t), "console-consumer", "--bootstrap-server", n.Bootstrap, "--topic", "t",
		"--from-beginning", "--max-messages", "1", "--timeout-ms", "30000", "--max-decompressed-bytes", "200000000").Output()
	is(t, "error of the consumer", err, nil)
	is(t, "bytes of the line", len(out), 129<<20+1)
}

func TestAShareConsumerDiscardsNothingBehindAHugeRecord(t *testing.T) {
	t.Parallel()
	n := startWithShareGroup(t, nil)
	for _, b := range [][]byte{batch(1), hugeBatch(t, 129), batch(1)} {
		is(t, "error of Produce", n.produce("t", 0, b).ErrorCode, 0)
	}
	is(t, "records that the group still gets", checkShareConsumer(t, n, "", 1, record.ErrTooLarge.Error()), 2)
}

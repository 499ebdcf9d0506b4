package dump

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/java"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// NewDumpLog makes the command dump-log, which stands in for kafka-dump-log.
func NewDumpLog(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dump-log --files FILE[,FILE…] [flags]",
		Short: "Print the contents of log segments, indexes and snapshots",
		Long: `Print the contents of a partition's files, as kafka-dump-log.sh does: log segments (.log), snapshots of the
metadata (.checkpoint), offset and time indexes (.index, .timeindex), producer states (.snapshot) and aborted
transactions (.txnindex). It also reads saved records (.log.*.aside, .log.*.damaged, .log.*.unverified).
Files may be read while a server writes them. Further arguments are files too, so --files DIR/*.log reads them all.`,
		Example: `  ottla dump-log --files ottla-data/orders-0/00000000000000000000.log --print-data-log
  ottla dump-log --files ottla-data/__cluster_metadata-0/00000000000000000000.log --cluster-metadata-decoder
  ottla dump-log --files ottla-data/orders-0/00000000000000000000.index --index-sanity-check`,
		Annotations: command.ReadAs(command.JoptSimple),
		Args:        cobra.ArbitraryArgs,
		RunE:        func(cmd *cobra.Command, args []string) error { return runDumpLog(cmd.Context(), s, cmd, args) },
	}
	f := cmd.Flags()
	command.VersionFlag(s, cmd)
	const stringDecoder = "org.apache.kafka.tools.api.StringDecoder"
	f.String("files", "", "the `files`, separated by commas (required)")
	f.Bool("print-data-log", false, "print the records' keys and values; implied by any decoder")
	f.Bool("deep-iteration", false, "print every record, not only the batches; implied by --print-data-log")
	f.Bool("skip-record-metadata", false, "leave out offset, time and sizes of the records, and control records")
	f.Bool("verify-index-only", false, "check the index against the log without printing it")
	f.Bool("index-sanity-check", false, "only check the index as a broker does when it starts")
	f.Int32("max-bytes", math.MaxInt32, "read at most this many `bytes` of a log")
	f.Int32("max-message-size", 5*1024*1024, "the size of the largest batch in `bytes`")
	f.Bool("cluster-metadata-decoder", false, "decode values as cluster metadata records")
	f.Bool("offsets-decoder", false, "decode the records of __consumer_offsets")
	f.Bool("transaction-log-decoder", false, "decode the records of __transaction_state")
	f.Bool("remote-log-metadata-decoder", false, "decode the records of __remote_log_metadata")
	f.Bool("share-group-state-decoder", false, "decode the records of __share_group_state")
	f.String("key-decoder-class", stringDecoder, "the `class` that reads keys: StringDecoder, IntegerDecoder, LongDecoder")
	f.String("value-decoder-class", stringDecoder, "the `class` that reads values")
	command.Optional(cmd, "key-decoder-class", stringDecoder)
	command.Optional(cmd, "value-decoder-class", stringDecoder)
	return command.Declare(cmd, command.Prints)
}

// dump is one run of dump-log.
type dump struct {
	out          *bufio.Writer
	err          io.Writer
	ctx          context.Context
	deep, print  bool
	skipMetadata bool
	verifyOnly   bool
	sanityOnly   bool
	maxBytes     int64
	maxMessage   int64
	decode       recordDecoder

	indexMismatches complaints
	timeMismatches  complaints
	timeDisorder    complaints
	timeNotFound    complaints
	gaps            complaints

	isIncomplete bool // a file, or a part of one, was not shown
}

// complaints collects lines about files, in the order in which they came up.
type complaints struct {
	files []string
	lines map[string][]string
}

func (c *complaints) add(file, format string, a ...any) {
	if c.lines == nil {
		c.lines = map[string][]string{}
	}
	if c.lines[file] == nil {
		c.files = append(c.files, file)
	}
	c.lines[file] = append(c.lines[file], fmt.Sprintf(format, a...))
}

func (c *complaints) print(w io.Writer, head, indent string) {
	for _, file := range c.files {
		fmt.Fprintln(w, head+file)
		for _, line := range c.lines[file] {
			fmt.Fprintln(w, indent+line)
		}
	}
}

// runDumpLog also reads moreFiles, which a shell's pattern after --files has produced.
func runDumpLog(ctx context.Context, s *command.Streams, cmd *cobra.Command, moreFiles []string) error {
	if !command.Given(cmd, "files") {
		return command.Require(cmd, "files")
	}
	flags := cmd.Flags()
	on := func(name string) bool { v, _ := flags.GetBool(name); return v }
	d := &dump{out: bufio.NewWriterSize(s.Out, 1<<16), err: s.Err, ctx: ctx, skipMetadata: on("skip-record-metadata"),
		verifyOnly: on("verify-index-only"), sanityOnly: on("index-sanity-check")}
	maxBytes, _ := flags.GetInt32("max-bytes")
	maxMessage, _ := flags.GetInt32("max-message-size")
	d.maxBytes, d.maxMessage = int64(maxBytes), int64(maxMessage)
	d.print = on("print-data-log")
	decoders := []struct {
		flag   string
		decode recordDecoder
	}{
		{"offsets-decoder", coordinatorDecoder(groupTypes)},
		{"transaction-log-decoder", coordinatorDecoder(transactionTypes)},
		{"cluster-metadata-decoder", metadataDecoder},
		{"remote-log-metadata-decoder", remoteDecoder},
		{"share-group-state-decoder", coordinatorDecoder(shareTypes)},
	}
	for _, dec := range decoders {
		if on(dec.flag) {
			d.print = true
			if d.decode == nil {
				d.decode = dec.decode
			}
		}
	}
	var chosen [2]java.Deserializer
	for i, name := range []string{"key-decoder-class", "value-decoder-class"} {
		class, _ := flags.GetString(name)
		d.print = d.print || command.Given(cmd, name)
		if chosen[i] = dumpDecoders[class]; chosen[i] == nil {
			return fmt.Errorf("decoder class %s is unknown; use StringDecoder, IntegerDecoder or LongDecoder", class)
		}
	}
	if d.decode == nil {
		d.decode = bytesDecoder(chosen[0], chosen[1])
	}
	d.deep = on("deep-iteration") || d.print

	files, _ := flags.GetString("files")
	for _, file := range append(strings.Split(strings.TrimRight(files, ","), ","), moreFiles...) {
		if err := d.file(file); err != nil {
			return errors.Join(err, d.out.Flush())
		}
	}
	if err := d.out.Flush(); err != nil {
		return err
	}
	d.complain()
	mismatches := slices.Concat(d.indexMismatches.files, d.timeMismatches.files, d.timeDisorder.files, d.timeNotFound.files)
	if d.isIncomplete || (d.verifyOnly && len(mismatches) > 0) {
		s.MarkIncomplete()
	}
	return nil
}

// complain prints what was found wrong, after all files.
func (d *dump) complain() {
	d.indexMismatches.print(d.err, "Mismatches in :", "  ")
	d.timeMismatches.print(d.err, "Found timestamp mismatch in :", "  ")
	d.timeDisorder.print(d.err, "Found out of order timestamp in :", "  ")
	d.timeNotFound.print(d.err, "The following indexed offsets are not found in :", "")
	d.gaps.print(d.err, "Non-consecutive offsets in ", "  ")
}

// file prints one file by the kind that its name shows.
func (d *dump) file(name string) error {
	fmt.Fprintf(d.out, "Dumping %s\n", name)
	switch kindOf(name) {
	case ".log", ".checkpoint":
		return d.log(name)
	case ".index":
		return d.index(name)
	case ".timeindex":
		return d.timeIndex(name)
	case ".snapshot":
		return d.producerSnapshot(name)
	case ".txnindex":
		return d.txnIndex(name)
	}
	if err := d.out.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(d.err, "Ignoring unknown file %s\n", name)
	d.isIncomplete = true
	return nil
}

// kindOf returns a file's extension, and ".log" for a saved copy of records.
func kindOf(name string) string {
	isSaved := layout.IsKeptFile(name)
	if isSaved && strings.Contains(filepath.Base(name), ".log.") {
		return ".log"
	}
	return filepath.Ext(name)
}

// baseOffset is the offset in a file's name.
func baseOffset(name string) (int64, error) {
	base, _, _ := strings.Cut(filepath.Base(name), ".")
	n, err := strconv.ParseInt(base, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s: the name does not begin with an offset", name)
	}
	return n, nil
}

// absolute is a file's name as complaints give it.
func absolute(name string) string {
	if abs, err := filepath.Abs(name); err == nil {
		return abs
	}
	return name
}

func (d *dump) log(name string) error {
	if kindOf(name) == ".log" {
		base, err := baseOffset(name)
		if err != nil {
			return err
		}
		fmt.Fprintf(d.out, "Log starting offset: %d\n", base)
	} else {
		switch base := filepath.Base(name); base {
		case "bootstrap.checkpoint":
			fmt.Fprintln(d.out, "KRaft bootstrap snapshot")
		default:
			offset, epoch, ok := snapshotID(base)
			if !ok {
				return fmt.Errorf("%s: a snapshot's name must be <end offset>-<epoch>.checkpoint", name)
			}
			fmt.Fprintf(d.out, "Snapshot end offset: %d, epoch: %d\n", offset, epoch)
		}
	}
	r, err := OpenBatches(name, d.maxBytes)
	if err != nil {
		return err
	}
	defer r.Close()
	return d.batches(r)
}

// batches prints the batches of a log, and how much of it is none.
func (d *dump) batches(r *BatchReader) error {
	var dec record.Decompressor
	last := int64(-1)
	for {
		if err := d.ctx.Err(); err != nil {
			return err
		}
		at := r.pos
		batch, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		d.batch(batch, at)
		if !d.deep {
			continue
		}
		last, err = d.records(r.name, batch, &dec, last)
		if errors.Is(err, record.ErrTooLarge) {
			fmt.Fprintf(d.out, "| The rest of this batch is not shown: %v\n", record.ErrTooLarge)
			d.isIncomplete = true
			last = batch.LastOffset()
		} else if err != nil {
			return fmt.Errorf("%s, batch at offset %d: %w", r.name, batch.BaseOffset(), err)
		}
	}
	if trailing := r.end - r.pos; trailing > 0 && d.maxBytes == math.MaxInt32 {
		fmt.Fprintf(d.out, "Found %d invalid bytes at the end of %s\n", trailing, filepath.Base(r.name))
		d.isIncomplete = true
	}
	return nil
}

// snapshotID reads the name of a metadata snapshot.
func snapshotID(base string) (offset int64, epoch int32, ok bool) {
	left, right, found := strings.Cut(strings.TrimSuffix(base, ".checkpoint"), "-")
	o, err1 := strconv.ParseInt(left, 10, 64)
	e, err2 := strconv.ParseInt(right, 10, 32)
	return o, int32(e), found && err1 == nil && err2 == nil
}

func (d *dump) batch(b record.Batch, at int64) {
	if b.IsLegacy() {
		fmt.Fprintf(d.out, "offset: %d position: %d %s: %d size: %d magic: %d compresscodec: %s crc: %d isvalid: %t\n",
			b.LastOffset(), at, timestampType(b), b.MaxTimestamp(), len(b), b.Magic(), b.Compression(), b.CRC(), b.CheckCRC() == nil)
		return
	}
	horizon := "OptionalLong.empty"
	if ms, ok := b.DeleteHorizon(); ok {
		horizon = fmt.Sprintf("OptionalLong[%d]", ms)
	}
	fmt.Fprintf(d.out, "baseOffset: %d lastOffset: %d count: %d baseSequence: %d lastSequence: %d producerId: %d "+
		"producerEpoch: %d partitionLeaderEpoch: %d isTransactional: %t isControl: %t deleteHorizonMs: %s "+
		"position: %d %s: %d size: %d magic: %d compresscodec: %s crc: %d isvalid: %t\n",
		b.BaseOffset(), b.LastOffset(), b.Count(), b.BaseSequence(), b.LastSequence(), b.ProducerID(),
		b.ProducerEpoch(), b.LeaderEpoch(), b.IsTransactional(), b.IsControl(), horizon,
		at, timestampType(b), b.MaxTimestamp(), len(b), b.Magic(), b.Compression(), b.CRC(), b.CheckCRC() == nil)
}

func timestampType(b record.Batch) string {
	if b.Magic() == 0 {
		return "NoTimestampType"
	}
	if b.Attributes()&record.LogAppendTimeBit != 0 {
		return "LogAppendTime"
	}
	return "CreateTime"
}

// records prints the records of a batch and returns the offset of the last one.
func (d *dump) records(name string, b record.Batch, dec *record.Decompressor, last int64) (int64, error) {
	it := b.Iter(dec)
	var r record.Record
	for it.Next(&r) {
		if r.Offset != last+1 {
			d.gaps.add(absolute(name), "%d is followed by %d", last, r.Offset)
		}
		last = r.Offset
		prefix := "| "
		if !d.skipMetadata {
			d.recordMetadata(b, &it, &r)
			prefix = " "
		}
		if d.print && !b.IsControl() {
			key, payload, hasKey, hasPayload, err := d.decode(&r)
			if err != nil {
				d.out.WriteByte('\n')
				return last, err
			}
			if hasKey {
				d.out.WriteString(prefix + "key: " + key)
				prefix = " "
			}
			if hasPayload {
				d.out.WriteString(prefix + "payload: " + payload)
			}
		}
		d.out.WriteByte('\n')
	}
	return last, it.Err()
}

func (d *dump) recordMetadata(b record.Batch, it *record.Iter, r *record.Record) {
	if b.IsLegacy() {
		m := it.LegacyMessage()
		fmt.Fprintf(d.out, "| offset: %d %s: %d keySize: %d valueSize: %d isValid: %t crc: %d", r.Offset,
			timestampType(b), r.Timestamp, sizeOrMinus(r.Key), sizeOrMinus(r.Value), m.CheckCRC() == nil, m.CRC())
		return
	}
	sequence := record.NoSequence
	if b.BaseSequence() != record.NoSequence {
		sequence = record.IncrementSequence(b.BaseSequence(), int32(r.Offset-b.BaseOffset()))
	}
	keys := make([]string, len(r.Headers))
	for i, h := range r.Headers {
		keys[i] = wire.Text(h.Key)
	}
	fmt.Fprintf(d.out, "| offset: %d %s: %d keySize: %d valueSize: %d sequence: %d headerKeys: [%s]", r.Offset,
		timestampType(b), r.Timestamp, sizeOrMinus(r.Key), sizeOrMinus(r.Value), sequence, strings.Join(keys, ","))
	if b.IsControl() {
		d.out.WriteString(controlText(r))
	}
}

func sizeOrMinus(b []byte) int {
	if b == nil {
		return -1
	}
	return len(b)
}

// controlText is what a control record says.
func controlText(r *record.Record) string {
	t, err := record.ParseControlKey(r.Key)
	if err != nil {
		return " " + err.Error()
	}
	var msg protocol.Message
	name := ""
	switch t {
	case record.Abort, record.Commit:
		m, _, err := r.EndTxn()
		if err != nil {
			return " " + err.Error()
		}
		marker := "ABORT"
		if t == record.Commit {
			marker = "COMMIT"
		}
		return fmt.Sprintf(" endTxnMarker: %s coordinatorEpoch: %d", marker, m.CoordinatorEpoch)
	case record.LeaderChange:
		name, msg = "LeaderChange:", protocol.NewLeaderChangeMessage()
	case record.SnapshotHeader:
		name, msg = "SnapshotHeader", protocol.NewSnapshotHeaderRecord()
	case record.SnapshotFooter:
		name, msg = "SnapshotFooter", protocol.NewSnapshotFooterRecord()
	case record.KRaftVersion:
		name, msg = "KRaftVersion", protocol.NewKRaftVersionRecord()
	case record.KRaftVoters:
		name, msg = "KRaftVoters", protocol.NewVotersRecord()
	default:
		return fmt.Sprintf(" controlType: UNKNOWN(%d)", t)
	}
	if len(r.Value) < 2 {
		return fmt.Sprintf(" %s value of %d bytes", name, len(r.Value))
	}
	version := int16(binary.BigEndian.Uint16(r.Value))
	if err := msg.Decode(wire.NewDecoder(r.Value), version); err != nil {
		return " " + name + " " + err.Error()
	}
	text, err := messageJSON(msg, version)
	if err != nil {
		return " " + name + " " + err.Error()
	}
	return " " + name + " " + string(text)
}

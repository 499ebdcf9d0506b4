package admin

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/record"
)

// batchDecompressor gives the tools' consumers a broker's limit for one batch. It also reads the LZ4
// frames of Kafka 0.8 and 0.9, as Kafka's own consumer does.
type batchDecompressor struct {
	maxBytes int64 // 0 for the default
}

func (d batchDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecLz4 {
		src = record.StandardLZ4(src)
	}
	out, err := record.Decompressed(src, record.Compression(codec), cmp.Or(d.maxBytes, record.MaxBuffered))
	if errors.Is(err, record.ErrTooLarge) {
		return nil, kgo.ErrMaxDecompress
	}
	return out, err
}

const decompressFlag = "max-decompressed-bytes"

// tooLarge returns the reason to give for a batch that decompresses to more than the limit.
func (d batchDecompressor) tooLarge() error {
	if d.maxBytes == 0 { // the tool lacks the flag
		return record.ErrTooLarge
	}
	return fmt.Errorf("more than %d decompressed bytes would have to be held in memory, unless you raise --%s", d.maxBytes, decompressFlag)
}

// DecompressFlag adds the flag that ReadDecompressFlag reads.
func DecompressFlag(cmd *cobra.Command) {
	cmd.Flags().String(decompressFlag, strconv.Itoa(record.MaxBuffered), "read batches that decompress to up to this `number` of bytes, at most 1073741824")
}

// ReadDecompressFlag sets the limit for one batch.
func (s *Settings) ReadDecompressFlag(cmd *cobra.Command) error {
	bytes, err := command.Int64(cmd, decompressFlag)
	if err == nil && (bytes < 1 || bytes > record.DefaultDecompressLimit) {
		err = command.Usage(fmt.Sprintf("--%s is %d; use 1 to %d", decompressFlag, bytes, record.DefaultDecompressLimit))
	}
	s.decompressor.maxBytes = bytes
	return err
}

// Decompressor returns a decompressor that enforces the limit for one batch.
func (s *Settings) Decompressor() kgo.Decompressor { return s.decompressor }

// ExplainTooLarge words franz-go's error for a batch above the limit, and returns any other as it is.
func ExplainTooLarge(err error) error { return batchDecompressor{}.explain(err) }

// ExplainTooLarge rewords franz-go's error for a batch above the limit of these settings, and returns any other as it is.
func (s *Settings) ExplainTooLarge(err error) error { return s.decompressor.explain(err) }

func (d batchDecompressor) explain(err error) error {
	if e, ok := errors.AsType[*kgo.ErrDecompressTooLarge](err); ok {
		return fmt.Errorf("cannot read the batch at offset %d: %w; the next one begins at offset %d", e.Offset, d.tooLarge(), e.NextOffset)
	}
	return err
}

// ErrFetchAgain ends a partition's records early. Its next fetch continues after them.
var ErrFetchAgain = errors.New("the response has decompressed to its limit")

// A Fetch response may decompress to responseBytes, plus ordinaryRatio times its size. The batches beyond
// that cross the network again, which those of an ordinary topic should not.
const (
	responseBytes = record.MaxBuffered / 2
	ordinaryRatio = 20
)

// ResponseDecompressor also limits the sum of a Fetch response's batches, all of which franz-go
// decompresses at once. It serves one response, or a client through ResponseLimit.
type ResponseDecompressor struct {
	batch batchDecompressor

	mu     sync.Mutex
	excess int64 // the decompressed bytes beyond ordinaryRatio
	total  int

	isCutShort atomic.Bool // it has returned ErrFetchAgain since the client's last backoff
}

// ResponseLimit returns the options that give a consumer a ResponseDecompressor. They must follow those of Options.
// franz-go backs off after any error of a partition, which ErrFetchAgain does not need. A retry at another
// broker can take that exemption, which costs one backoff.
func (s *Settings) ResponseLimit() []kgo.Opt {
	d := &ResponseDecompressor{batch: s.decompressor}
	backoff := s.backoff()
	return []kgo.Opt{kgo.WithDecompressor(d), kgo.WithHooks(d), kgo.RetryBackoffFn(func(tries int) time.Duration {
		if d.isCutShort.Swap(false) {
			return 0
		}
		return backoff(tries)
	})}
}

// Bytes returns how much it has decompressed.
func (d *ResponseDecompressor) Bytes() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.total
}

// Decompress implements kgo.Decompressor. Beyond the limit it fails with ErrFetchAgain.
func (d *ResponseDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if d.isExhausted() {
		d.isCutShort.Store(true)
		return nil, ErrFetchAgain
	}
	out, err := d.batch.Decompress(src, codec)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.excess += int64(len(out))
	d.total += len(out)
	return out, err
}

func (d *ResponseDecompressor) isExhausted() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.excess >= responseBytes
}

// OnBrokerRead implements kgo.HookBrokerRead. A small response takes nothing from another broker's large one.
func (d *ResponseDecompressor) OnBrokerRead(_ kgo.BrokerMetadata, key int16, size int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.excess = min(d.excess, -ordinaryRatio*int64(size))
	}
}

// shareResponseBytes is twice the default max.poll.records of 1 MiB each. A share consumer stops there,
// because fetching records again would use up their deliveries.
const shareResponseBytes = 1 << 30

var errShareResponse = fmt.Errorf("one response decompresses to more than %d bytes; lower max.poll.records", shareResponseBytes)

// ShareDecompressor limits the batches of a share consumer and their sum. The client needs it as a hook too.
type ShareDecompressor struct {
	batch   batchDecompressor
	bytes   atomic.Int64
	failure atomic.Pointer[error]
}

// ShareDecompressor returns a share consumer's decompressor, with these settings' limit for one batch.
func (s *Settings) ShareDecompressor() *ShareDecompressor {
	return &ShareDecompressor{batch: s.decompressor}
}

// Decompress implements kgo.Decompressor, and leaves its errors to Err. After a partition's first batch, franz-go
// would drop the error and acknowledge all further records as gaps, which the group never gets again. A result
// that it cannot decode makes it release them.
func (d *ShareDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	var out []byte
	err := errShareResponse
	if d.bytes.Load() < shareResponseBytes {
		out, err = d.batch.Decompress(src, codec)
	}
	if errors.Is(err, kgo.ErrMaxDecompress) {
		err = d.batch.tooLarge()
	}
	if err != nil {
		d.failure.CompareAndSwap(nil, &err)
		out = undecodable(src, codec)
	}
	d.bytes.Add(int64(len(out)))
	return out, nil
}

// undecodable returns contents that are invalid for the format of src: none for a batch, and a message of length 0
// for a wrapper of format 0 or 1, which may be empty. A wrapper's contents begin with the zero of an offset, and a valid batch's never do.
func undecodable(src []byte, codec kgo.CompressionCodecType) []byte {
	if codec == kgo.CodecZstd { // the old formats do not have it
		return nil
	}
	if codec == kgo.CodecLz4 {
		src = record.StandardLZ4(src)
	}
	d := record.GetDecompressor()
	defer d.Release()
	d.SetLimit(1)
	firstChunk, _ := d.Decompress(nil, src, record.Compression(codec))
	if len(firstChunk) > 0 && firstChunk[0] == 0 {
		return make([]byte, record.BatchHeaderSize)
	}
	return nil
}

// Err returns the first failure of Decompress, or nil.
func (d *ShareDecompressor) Err() error {
	if err := d.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (d *ShareDecompressor) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.ShareFetch.Int16() {
		d.bytes.Store(0)
	}
}

package admin

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/record"
)

// batchDecompressor gives the tools' consumers a broker's limit for one batch. It also reads the LZ4
// frames of Kafka 0.8 and 0.9, as Kafka's own consumer does.
type batchDecompressor struct{}

func (batchDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecLz4 {
		src = record.StandardLZ4(src)
	}
	out, err := record.Decompressed(src, record.Compression(codec))
	if errors.Is(err, record.ErrTooLarge) {
		return nil, kgo.ErrMaxDecompress
	}
	return out, err
}

// ExplainTooLarge words franz-go's error for a batch above the limit, and returns any other as it is.
func ExplainTooLarge(err error) error {
	if e, ok := errors.AsType[*kgo.ErrDecompressTooLarge](err); ok {
		return fmt.Errorf("cannot read the batch at offset %d: %w; the next one begins at offset %d", e.Offset, record.ErrTooLarge, e.NextOffset)
	}
	return err
}

// ErrFetchAgain ends a partition's records early. Its next fetch continues after them.
var ErrFetchAgain = errors.New("the response has decompressed to its limit")

// ResponseDecompressor also limits the sum of a Fetch response's batches, all of which franz-go
// decompresses at once. It serves one response, or a client that has it as a hook too.
type ResponseDecompressor struct{ bytes atomic.Int64 }

// Decompress implements kgo.Decompressor. Beyond the limit it fails with ErrFetchAgain.
func (d *ResponseDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if d.bytes.Load() >= record.MaxBuffered/2 {
		return nil, ErrFetchAgain
	}
	out, err := batchDecompressor{}.Decompress(src, codec)
	d.bytes.Add(int64(len(out)))
	return out, err
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (d *ResponseDecompressor) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		d.bytes.Store(0)
	}
}

package admin

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/record"
)

// ReadOldLZ4 makes a consumer read the LZ4 frames of Kafka 0.8 and 0.9, as Kafka's own does.
func ReadOldLZ4() kgo.Opt { return kgo.WithDecompressor(Decompressor()) }

// Decompressor returns the decompressor of ReadOldLZ4, for tools that send their own Fetch requests.
var Decompressor = sync.OnceValue(func() kgo.Decompressor { return oldLZ4{kgo.DefaultDecompressor()} })

type oldLZ4 struct{ kgo.Decompressor }

func (d oldLZ4) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecLz4 {
		src = record.StandardLZ4(src)
	}
	return d.Decompressor.Decompress(src, codec)
}

package dump

import (
	"bufio"
	"io"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/internal/cli/java"
)

// No log file makes dump-log panic or hang.
func FuzzDumpLog(f *testing.F) {
	for _, seed := range []string{"../../../storage/testdata/legacy/00000000000000000000.log", "txn/00000000000000000005.log", "meta/00000000000000000000.log", "codecs/00000000000000000000.log", "remote/00000000000000000000.log"} {
		data, err := os.ReadFile(filepath.Join("../testdata/dump", seed))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data, uint8(0))
	}
	f.Fuzz(func(t *testing.T, data []byte, decoder uint8) {
		decoders := []recordDecoder{metadataDecoder, remoteDecoder, coordinatorDecoder(groupTypes), coordinatorDecoder(transactionTypes),
			coordinatorDecoder(shareTypes), bytesDecoder(dumpDecoders["org.apache.kafka.tools.api.StringDecoder"], java.Deserializers["BytesDeserializer"])}
		d := &dump{out: bufio.NewWriter(io.Discard), err: io.Discard, ctx: t.Context(), deep: true, print: true,
			maxBytes: math.MaxInt32, maxMessage: 1 << 20, decode: decoders[int(decoder)%len(decoders)]}
		_ = d.batches(BatchesIn(data, "00000000000000000000.log"))
	})
}

package admin

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/record"
)

func compressedMiB(t *testing.T) []byte {
	t.Helper()
	src, err := record.Compress(nil, make([]byte, 1<<20), record.Zstd, record.DefaultLevel)
	if err != nil {
		t.Fatal(err)
	}
	return src
}

func TestTheLimitOfAResponseGrowsWithItsSize(t *testing.T) {
	src, d := compressedMiB(t), new(ResponseDecompressor)
	for size, want := range map[int]int{0: 64, 2 << 20: 104} {
		for _, read := range []int{size, size, 0} { // allowances neither add up nor shrink
			d.OnBrokerRead(kgo.BrokerMetadata{}, kmsg.Fetch.Int16(), read, 0, 0, nil)
		}
		for mib := range want + 1 {
			if _, err := d.Decompress(src, kgo.CodecZstd); errors.Is(err, ErrFetchAgain) != (mib == want) {
				t.Fatalf("a response of %d bytes, after %d MiB: %v", size, mib, err)
			}
		}
	}
}

func TestTheLimitOfAShareResponse(t *testing.T) {
	src, d := compressedMiB(t), new(ShareDecompressor)
	expect := func(size int, failure error) {
		t.Helper()
		if out, err := d.Decompress(src, kgo.CodecZstd); len(out) != size || err != nil || !errors.Is(d.Err(), failure) {
			t.Errorf("got %d bytes, the error %v and the failure %v", len(out), err, d.Err())
		}
	}
	d.bytes.Store(shareResponseBytes)
	d.OnBrokerRead(kgo.BrokerMetadata{}, kmsg.ShareFetch.Int16(), 0, 0, 0, nil)
	expect(1<<20, nil)
	d.bytes.Add(shareResponseBytes - 1<<20)
	expect(0, errShareResponse)
}

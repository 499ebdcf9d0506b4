package backup

import (
	"bytes"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/record"
)

func TestWholeBatches(t *testing.T) {
	at := func(offset int64) []byte {
		b := record.NewBuilder(offset, record.None)
		b.AppendAt(offset, 1, nil, []byte("value"))
		batch, _ := b.Build()
		return batch
	}
	damaged := at(1)
	damaged[len(damaged)-2]++
	for name, c := range map[string]struct {
		fetched, want []byte
		hasGap, fails bool
	}{
		"up to the limit":   {fetched: slices.Concat(at(0), at(1), at(2)), want: slices.Concat(at(0), at(1))},
		"a partial batch":   {fetched: slices.Concat(at(0), at(1)[:30]), want: at(0)},
		"a gap":             {fetched: at(1), want: at(1), hasGap: true},
		"a repeated offset": {fetched: slices.Concat(at(0), at(0)), fails: true},
		"a wrong CRC":       {fetched: slices.Concat(at(0), damaged), fails: true},
	} {
		got, hasGap, err := wholeBatches(c.fetched, 0, 2, false /* isCompacted */)
		if !bytes.Equal(got, c.want) || hasGap != c.hasGap || (err != nil) != c.fails {
			t.Errorf("%s: got %d bytes, gap %t and error %v", name, len(got), hasGap, err)
		}
	}
}

package objects

import (
	"math"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// A name is shortened only if no directory could have it, so existing objects keep their keys.
func TestPrefixFitsADirectory(t *testing.T) {
	for name, c := range map[string]struct {
		layout    Layout
		partition int32
		longest   int // topic name that stays whole
	}{
		"Kafka's layout":                 {Local{}, 0, 230},
		"Kafka's layout, last partition": {Local{}, math.MaxInt32, 221},
		"Aiven's layout":                 {Aiven{IsInDirectory: true}, 0, 232},
		"Aiven's layout with a prefix":   {Aiven{IsInDirectory: true, KeyPrefix: "a/bc"}, 0, 230},
		"Aiven's layout in a bucket":     {Aiven{}, 0, 249},
	} {
		for length := 200; length <= 249; length++ {
			topic := strings.Repeat("t", length)
			prefix := c.layout.Prefix(catalog.PartitionID{Topic: topic, Partition: c.partition})
			if !strings.Contains(prefix, topic[:min(length, c.longest)]) {
				t.Errorf("%s: a name of %d characters has the prefix %s", name, length, prefix)
			}
			if strings.Contains(prefix, strings.Repeat("t", c.longest+1)) {
				t.Errorf("%s: the prefix %s is too long", name, prefix)
			}
		}
	}
}

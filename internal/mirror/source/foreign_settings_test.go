package source

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestForeignSettingsBecomeKafkas(t *testing.T) {
	parse := func(text string) map[string]string {
		values := map[string]string{}
		for pair := range strings.FieldsSeq(text) {
			key, value, _ := strings.Cut(pair, "=")
			values[key] = value
		}
		return values
	}
	const valid = "cleanup.policy=compact,delete compression.type=zstd delete.retention.ms=0 retention.bytes=-2 retention.ms=5 segment.bytes=1048576"
	for foreign, want := range map[string]string{
		valid:                                   valid,
		"cleanup.policy= retention.ms=5":        "cleanup.policy= retention.ms=5",
		"delete.retention.ms=-1 segment.ms=-1":  "delete.retention.ms=" + centuryMs + " segment.ms=" + centuryMs,
		"compression.type=none retention.ms=-2": "compression.type=producer retention.ms=-1",
		"cleanup.policy=Compact":                "cleanup.policy=compact",
		"min.cleanable.dirty.ratio=-1":          "min.cleanable.dirty.ratio=0",
		"segment.bytes=4294967296":              "segment.bytes=2147483647",

		"cleanup.policy=none retention.ms=5 retention.bytes=6": "cleanup.policy=delete retention.ms=-1 retention.bytes=-1",
	} {
		got := parse(foreign)
		toKafkaSettings(got)
		if diff := cmp.Diff(parse(want), got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", foreign, diff)
		}
	}
}

package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

func TestALeaderChangeUsesUpARetryOnlyAfterAnAppend(t *testing.T) {
	for summary, want := range map[string]int64{
		"t[3{retrying@-1,2(NOT_LEADER_FOR_PARTITION: not the leader)}]": 0,
		"t[3{retrying@17,2(NOT_LEADER_FOR_PARTITION: not the leader)}]": 1,
		"t[3{move:2:5@-1,2}]":         0,
		"t[1{0=>4}, 3{move:2:5@0,2}]": 1,
	} {
		settings := admin.NewSettings(admin.ConsoleProducer, nil, map[string]string{"enable.idempotence": "false"})
		f := &flight{settings: settings, failures: map[int32]int64{}}
		f.Log(kgo.LogLevelDebug, "produced", "broker", "1", "to", summary)
		if f.failures[3] != want {
			t.Errorf("%s: %d failures, want %d", summary, f.failures[3], want)
		}
	}
}

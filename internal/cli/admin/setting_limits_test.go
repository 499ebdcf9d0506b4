package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestDurationBeyondALimitWorksWithAWarning(t *testing.T) {
	seeds := []string{"127.0.0.1:0"}
	for _, c := range []struct {
		role               Role
		key, beyond, limit string
	}{
		{GroupConsumer, "auto.commit.interval.ms", "99", "100"},
		{AdminClient, "connections.max.idle.ms", "0", "100"},
		{AdminClient, "connections.max.idle.ms", "900001", "900000"},
		{PerfProducer, "delivery.timeout.ms", "999", "1000"},
		{ConsoleProducer, "delivery.timeout.ms", "0", "1000"},
		{StandaloneConsumer, "fetch.max.wait.ms", "9", "10"},
		{PerfProducer, "linger.ms", "60001", "60000"},
		{ConsoleProducer, "max.block.ms", "0", "1000"},
		{GroupConsumer, "max.poll.interval.ms", "1", "100"},
		{AdminClient, "metadata.max.age.ms", "0", "100"},
		{AdminClient, "metadata.max.age.ms", "9223372036854775807", "3600000"},
		{AdminClient, "request.timeout.ms", "0", "100"},
		{AdminClient, "request.timeout.ms", "900001", "900000"},
		{PerfProducer, "request.timeout.ms", "0", "100"},
		{AdminClient, "retry.backoff.max.ms", "900001", "900000"},
		{GroupConsumer, "session.timeout.ms", "99", "100"},
	} {
		warning := "Warning: " + c.key + " is outside the range that this tool supports; it uses " + c.limit + ".\n"
		for value, want := range map[string]string{c.beyond: warning, c.limit: ""} {
			given := map[string]string{c.key: value}
			if c.role == GroupConsumer {
				given["group.id"] = "g"
				given["heartbeat.interval.ms"] = "50"
			}
			s := NewSettings(c.role, nil, given)
			options, err := s.Options(seeds)
			if err == nil {
				err = kgo.ValidateOpts(options...)
			}
			var got strings.Builder
			s.WarnIgnored(&got)
			if err != nil || got.String() != want {
				t.Errorf("%s=%s: error %v and warning %q, want %q", c.key, value, err, &got, want)
			}
		}
	}
}

package admin

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// franz-go counts a failed connection as a try, so a limit would fail records that Java delivers.
func TestRetriesLimitNothingWithoutAcks(t *testing.T) {
	for acks, want := range map[string]int64{"0": math.MaxInt64, "1": 3} {
		options, err := NewSettings(PerfProducer, nil, map[string]string{"acks": acks, "retries": "3"}).Options([]string{"127.0.0.1:0"})
		if err != nil {
			t.Fatal(err)
		}
		client, err := kgo.NewClient(options...) // it dials only for a record
		if err != nil {
			t.Fatal(err)
		}
		if got := client.OptValue(kgo.RecordRetries); got != want {
			t.Errorf("acks=%s: %v retries, want %d", acks, got, want)
		}
		client.Close()
	}
}

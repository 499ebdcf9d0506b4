package ottlatest_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

func TestFillDisk(t *testing.T) {
	t.Parallel()
	c, client := start(t, ottlatest.Topic("orders", 1))
	produce(t, client, "a")
	impatient, err := kgo.NewClient(append(client.Opts(), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))...)
	if err != nil {
		t.Fatal(err)
	}
	defer impatient.Close()
	leader := c.Leader("orders", 0)
	leader.FillDisk()
	if err := impatient.ProduceSync(t.Context(), kgo.StringRecord("b")).FirstErr(); !errors.Is(err, kerr.NotEnoughReplicas) {
		t.Errorf("a produce to a full disk returned %v", err)
	}
	consume(t, client, "a")
	leader.HealDisk()
	produce(t, client, "c")
	consume(t, client, "c")
}

package console

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/ottlatest"
)

func TestRecordsBehindAnExpiredOneKeepTheirOwnDeadline(t *testing.T) {
	c := ottlatest.Start(t, ottlatest.Controllers(1), ottlatest.Brokers(2))
	settings := admin.NewSettings(admin.ConsoleProducer, nil, map[string]string{"retry.backoff.ms": "10"})
	sender, err := newSender(settings, strings.Split(c.BootstrapServers(), ","), io.Discard, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer sender.close()
	if _, err := kadm.NewClient(sender.large).CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	send := func(value string) { sender.send([]*kgo.Record{{Topic: "t", Value: []byte(value)}}) }
	leader := c.Leader("t", 0)
	send("stored")
	leader.Stop()

	send("expires")
	send("second")
	send("third")
	sender.flight.deliveries[0].deadline = time.Now()
	for sender.lost == 0 {
		sender.resume()
	}
	send("fourth")
	leader.Start()
	sender.finish()

	var got []string
	for _, r := range c.Records("t") {
		got = append(got, string(r.Value))
	}
	if want := []string{"stored", "second", "third", "fourth"}; sender.lost != 1 || !slices.Equal(got, want) {
		t.Errorf("%d records are lost, and the topic has %q; want 1 and %q", sender.lost, got, want)
	}
}

package restarts

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

// The followers are still in the ISR, but a shutdown of the leader would lose the record.
func TestSafeToStopSeesRecordsThatOnlyTheLeaderHas(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(3), ottlatest.Controllers(1), ottlatest.Topic("orders", 1),
		ottlatest.Setting("replica.lag.time.max.ms", "600000"), ottlatest.Setting("ottla.demotion.enable", "false"))
	leader := c.Leader("orders", 0)
	for _, follower := range c.Brokers() {
		if follower != leader {
			leader.CutOff(follower)
		}
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(leader.Addr()), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	check := fmt.Sprint("cluster safe-to-stop --bootstrap-server ", leader.Addr(), " --id ", leader.ID())
	expect(t, 1, check, "", "orders-0: the followers have not fetched")
	for _, n := range c.Brokers() {
		n.Reconnect()
	}
	expect(t, 0, check+" --wait", "")
}

package restarts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/console/shop"
)

// initIDs makes the coordinators keep transactional ids of 10 kB each.
func initIDs(t *testing.T, c *ottlatest.Cluster, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers()[0].Addr()), kgo.TransactionalID(fmt.Sprint(i, strings.Repeat("x", 10_000))))
		if err != nil {
			t.Fatal(err)
		}
		_, _, err = client.ProducerID(t.Context())
		client.Close()
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestToolsAllowForTheStateThatAFailoverBrings(t *testing.T) {
	t.Parallel()
	const setting = "ottla.transaction.state.max.bytes"
	c := ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Controllers(1), ottlatest.Setting("transaction.state.log.num.partitions", "2"),
		ottlatest.Setting("transaction.state.log.min.isr", "1"), ottlatest.Setting("min.insync.replicas", "1"))
	first, second := c.Brokers()[0], c.Brokers()[1]
	initIDs(t, c, 0, 20)
	server := " --bootstrap-server " + first.Addr()
	limit := func(bytes int) {
		expect(t, 0, fmt.Sprint("configs --alter --entity-type brokers --entity-default --add-config ", setting, "=", bytes, server), "")
	}
	eventually := func(code int, args string, texts ...string) {
		t.Helper()
		shop.Eventually(t, func() error { return try(code, args, "", texts...) })
	}
	stop := fmt.Sprint("cluster safe-to-stop --id ", first.ID(), server)
	migrate := "migrate check " + first.Dir() + "/server.properties" + server

	limit(170_000) // for each broker's half, but not for both
	eventually(1, stop, fmt.Sprint("Broker ", second.ID(), " would have"), "raise "+setting)
	eventually(1, migrate, "BLOCK   the stored transactions would take 202270 bytes while another broker is down")
	limit(250_000)
	eventually(0, migrate, "WARN    the stored transactions")
	limit(1_000_000)
	expect(t, 0, stop+" --wait", "")
	limit(-1)
	eventually(0, migrate+" --memory-mib 2")
	initIDs(t, c, 20, 40)
	eventually(1, migrate+" --memory-mib 2", "with 2 MiB of memory Ottla refuses new ones")
}

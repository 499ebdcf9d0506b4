package restarts

import (
	"testing"

	"github.com/ottla-io/ottla/ottlatest"
)

// A broker with a full disk stays in the ISR of an idle partition, but cannot take the next write.
func TestSafeToStopSeesAFullDisk(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(3), ottlatest.Topic("orders", 1), ottlatest.Setting("min.insync.replicas", "2"))
	check := "cluster safe-to-stop --bootstrap-server " + c.Node(1).Addr() + " --id "
	expect(t, 0, check+"1 --wait", "") // the followers have created their logs
	c.Node(3).FillDisk()
	expect(t, 1, check+"2", "", "waiting for broker 3", "the disk of broker 3 is full")
	expect(t, 0, check+"3", "")
	c.Node(3).HealDisk()
	expect(t, 0, check+"2 --wait", "")
}

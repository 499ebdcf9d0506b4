package rebalance

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAPartitionBelowMinISRMovesOnlyAmongBrokersThatConfirm(t *testing.T) {
	f := newFixture(t, 2)
	f.create("a", 4, []int32{2})
	f.setTopic("a", minISRKey, "2")
	const remove, raise = "--remove-brokers 2", "--topic a --replication-factor 2"

	// Without the tagged field in the request, a broker responds as Kafka does.
	f.adjust = func(o *options) { o.minISRQuery = kmsg.NewPtrDescribeClusterRequest }
	for _, args := range []string{remove, remove + " --execute", raise, raise + " --execute"} {
		f.run(args, 1, "cannot add a replica to 1 partition (a-0)", "--topic a --add-config min.insync.replicas=1")
	}
	f.expectReplicas("a", "[[2]]")
	f.expectSettings("")
	f.setTopic("a", minISRKey, "1")
	f.run(raise, 0, "1 partition")

	f.setTopic("a", minISRKey, "2")
	f.adjust = func(*options) {}
	f.run(remove+" --execute", 0, "Done")
	f.expectReplicas("a", "[[1]]")
}

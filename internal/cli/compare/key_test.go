package compare

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

func TestKeyNamesTheReplicasThatStillHaveAValue(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Controllers(1), ottlatest.TopicWith("t", 3, map[string]string{"cleanup.policy": "compact"}))
	key := []byte("k")
	c.Produce("t",
		ottlatest.Record{Key: key, Value: []byte{}}, ottlatest.Record{Key: key, Value: []byte("v")}, ottlatest.Record{Key: key},
		ottlatest.Record{Partition: 1, Key: key}, ottlatest.Record{Partition: 2, Key: []byte("\xff")})
	client := newClient(t, c, kgo.TransactionalID("x"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, client.BeginTransaction())
	must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: 2, Key: []byte("aborted"), Value: []byte("v")}).FirstErr())
	must(t, client.EndTransaction(t.Context(), kgo.TryAbort))

	expect(t, c, "--topic t --key k", 1, "t-0 on broker 2 has 2 values, the last at offset 1. A tombstone follows at offset 2.\n",
		"t-1 on broker 1 has only a tombstone, at offset 0.\n", "2 with a value, 2 with only a tombstone, 2 without the key, 0 not read")
	expect(t, c, "--topic t --key aborted", 1, "has 1 value, the last at offset 1. No tombstone follows.", "2 with a value")
	expect(t, c, "--topic t --key-base64 /w==", 0, "0 with a value, 2 with only a tombstone")
	expect(t, c, "--topic t --key=", 1, "--key is empty")
	expect(t, c, "--topic t --key-base64 !", 1, "is not base64")
	c.Node(2).Stop()
	expect(t, c, "--topic t --key absent", 1, "t-0 on broker 2 was not read", "3 without the key, 3 not read")
}

package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

func TestProtectionHoldsAsItWasMeant(t *testing.T) {
	t.Parallel()
	r := ruledCluster{t, ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Topic("ledger-v1", 1)), t.TempDir()}
	const alter = "ottla configs --alter --broker-defaults "
	r.write("lost.properties", `ottla.topic.protected.regex=ledger-v\d+`)
	r.write("kept.properties", `ottla.topic.protected.regex=ledger-v\\d+`)
	r.expect(alter+"--add-config-file lost.properties", `drops the backslash of \d`)
	r.expect(alter+"--add-config ottla.topic.protected.regex=^ledger-", "covers no topic")
	r.await("ottla health --json", "idle_protection")
	r.expect(alter+"--add-config-file kept.properties", "The pattern protects 1 topic: ledger-v1.")
	r.awaitSetting(`ledger-v\d+`)
	if r.try("ottla health --json", "idle_protection") == nil {
		t.Error("health notes a pattern that covers a topic")
	}

	r.expect(alter+"--add-config log.retention.ms=1000", "--topic ledger-v1 --add-config retention.ms=604800000")
	r.expect("ottla configs --alter --topic ledger-v1 --add-config retention.ms=604800000,cleanup.policy=delete", "Completed")
	r.expect(alter+"--add-config log.retention.ms=1000", "Completed")

	client, err := kgo.NewClient(kgo.SeedBrokers(r.c.Addrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	replacement := []kadm.AlterConfig{{Name: "min.insync.replicas", Value: new("1")}, {Name: "log.cleaner.threads", Value: new("2")}}
	results, err := kadm.NewClient(client).AlterBrokerConfigsState(t.Context(), replacement)
	if err != nil || results[0].Err != nil {
		t.Fatal(results, err)
	}
	r.expect("ottla topics --delete --topic ledger-v1", "protects it")
}

package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/poll"
)

func newClient(t *testing.T, c *ottlatest.Cluster, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.Addrs()...), kgo.FetchMaxWait(50*time.Millisecond))...)
	needs(t, err)
	t.Cleanup(client.Close)
	return client
}

func loggedInAs(user, password string) kgo.Opt {
	return kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())
}

func TestExplainTopicNamesItsClients(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Controllers(1), ottlatest.Topic("orders", 2), ottlatest.Topic("quiet", 1))
	at := " -b " + c.BootstrapServers()
	expectResult(t, "ottla explain topic orders"+at, 0,
		`Newest record: +none.*retention.ms=604800000 \(7 days\).*No producer seen since \S+, when broker \d started\.\n\nNo reader seen.*No group.*no authorizer`)
	producer := newClient(t, c, kgo.ClientID("till\n\x1b[2J"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	needs(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 5000)}).FirstErr())
	producer.Close()
	consumer := newClient(t, c, kgo.ClientID("biller"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	needs(t, consumer.PollFetches(t.Context()).Err())
	awaitResult(t, "explain topic orders"+at, 0, `Size: +5.1 kB, and 10.1 kB with all replicas\n.*`+
		`Producers since [^\n]*\n[^\n]*\n  User:ANONYMOUS +till  \[2J +127.0.0.1 +0 +[\d.]+ k?B/s +5.1 kB [^\n]*\n\n`+ // no follower is among the readers
		`Readers since [^\n]*\n[^\n]*\n  User:ANONYMOUS +biller +127.0.0.1 +2 +[\d.]+ k?B/s +5.1 kB [^\n]*\n\n`+
		`Groups that you may describe:\n[^\n]*\n  billing +\w+ +Stable +1 +1\n`)
	awaitResult(t, "explain topic"+at, 0, `\norders +2 +5.1 kB +10.1 kB +\d\S+ +\d\S+\n.*quiet +1 +0 B +0 B +none seen +none seen\n`)
	expectResult(t, "ottla explain topic"+at, 0, `\n__consumer_offsets [^\n]* internal +internal\n`)
	expectResult(t, "ottla explain topic absent"+at, 1, `"absent" does not exist`)

	// The consumer's fetch session names no partition while nothing is written.
	since := time.Now()
	poll.Until(t, time.Minute, "a later request of the idle consumer", func() bool {
		var doc struct {
			Items []struct {
				Reads []struct{ LastRequest time.Time }
			}
		}
		_, out, _ := typed(t, "ottla explain topic orders --json"+at)
		needs(t, json.Unmarshal([]byte(out), &doc))
		return doc.Items[0].Reads[0].LastRequest.After(since.Add(200 * time.Millisecond))
	})

	c.Node(2).Stop()
	awaitResult(t, "explain topic orders -b "+c.Node(1).Addr(), 1, `at least 5.1 kB with all.*started, not counting broker 2.*Left out: the clients: broker 2: it is down`)
}

func TestExplainTopicShowsTheShortestRetentionOfItsBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{}, true)
		for _, c := range []struct{ key, short, long, want string }{
			{"log.retention.ms", "3600000", "7200000", `retention.ms=3600000 `},
			{"log.retention.ms", "3600000", "-1", `retention.ms=3600000 `},
			{"log.retention.bytes", "1000000", "-1", `retention.bytes=1000000\b`},
			{"log.retention.bytes", "0", "-1", `retention.bytes=0\b`},
			{"log.cleanup.policy", "[compact,delete]", "compact", `compact,delete`},
		} {
			for short := 1; short <= 3; short++ {
				for id := 1; id <= 3; id++ {
					value := map[bool]string{true: c.short, false: c.long}[id == short]
					w.expect(t.Context(), fmt.Sprintf("configs --alter --broker %d --add-config %s=%s", id, c.key, value), `exit 0`)
				}
				time.Sleep(time.Second) // until each broker has its value
				w.expect(t.Context(), "explain topic t1", fmt.Sprintf(`%s.*the shortest, on broker %d\n`, c.want, short))
			}
			for id := 1; id <= 3; id++ {
				w.expect(t.Context(), fmt.Sprintf("configs --alter --broker %d --delete-config %s", id, c.key), `exit 0`)
			}
		}
	})
}

func TestANewTopicDoesNotInheritTheClientsOfItsName(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 1))
	at := " -b " + c.BootstrapServers()
	expectWrite(t, "--topic t"+at, "x", 0, `^$`)
	expectResult(t, "ottla share-groups --reset-offsets --group s --topic t --to-earliest --execute"+at, 0, ``)
	expectResult(t, "ottla console-share-consumer --topic t --group s --max-messages 1"+at, 0, `total of 1`)
	expectResult(t, "ottla explain topic t"+at, 0, `Producers since.*Readers since.* 69 B .*\n  s +share `)
	expectResult(t, "ottla topics --delete --topic t"+at, 0, ``)
	c.CreateTopic("t", 1)
	expectResult(t, "ottla explain topic t"+at, 0, `No producer seen.*No reader seen`)
}

func TestExplainShowsOnlyWhatTheUserMaySee(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("open", 1), ottlatest.Topic("secret-topic", 1),
		ottlatest.User("admin", "secret"), ottlatest.User("shop", "first"), ottlatest.User("viewer", "secret"), ottlatest.User("narrow", "secret"),
		ottlatest.Allow("shop", "All", ottlatest.OnTopic("*")), ottlatest.Allow("shop", "All", ottlatest.OnGroup("*")),
		ottlatest.Allow("viewer", "Describe", ottlatest.OnCluster()), ottlatest.Allow("viewer", "Describe", ottlatest.OnTopic("open")),
		ottlatest.Allow("narrow", "Describe", ottlatest.OnTopic("open")))
	as := func(user string) string {
		return " -b " + c.BootstrapServers() + " --command-config " + loginFile(t, user, "secret")
	}
	shop := newClient(t, c, loggedInAs("shop", "first"), kgo.ClientID("till"), kgo.ConsumerGroup("secret-group"), kgo.ConsumeTopics("open"))
	needs(t, shop.ProduceSync(t.Context(), &kgo.Record{Topic: "open"}, &kgo.Record{Topic: "secret-topic"}).FirstErr())
	needs(t, shop.PollFetches(t.Context()).Err())
	expectResult(t, "ottla explain topic open"+as("admin"), 0, `User:shop +till.*secret-group.*User:shop +ALLOW +ALL +\* +LITERAL:\*`)
	expectResult(t, "ottla explain user shop"+as("admin"), 0, `^User:shop has \d connections.*till .* SCRAM-SHA-512 +current .*secret-topic`)

	for user, want := range map[string]string{"viewer": `open +till.*need Alter on the cluster`, "narrow": `Writes: unknown.*need Describe on the cluster`} {
		expectResult(t, "ottla explain user shop"+as(user), 1, `^The connections of User:shop are unknown.*`+want)
		expectResult(t, "ottla explain topic secret-topic"+as(user), 1, `^cannot describe topic`)
		for _, line := range []string{"topic", "topic open", "user shop", "topic --json", "topic open --json", "user shop --json"} {
			_, out, errs := typed(t, "ottla explain "+line+as(user))
			if strings.Contains(out+errs, "secret-") || (user == "narrow" && strings.Contains(out+errs, "till")) {
				t.Errorf("explain %s shows %s too much:\n%s%s", line, user, out, errs)
			}
		}
	}

	expectResult(t, "ottla configs --alter --user shop --add-config SCRAM-SHA-512=[password=second]"+as("admin"), 0, ``)
	renewed := newClient(t, c, loggedInAs("shop", "second"), kgo.ClientID("renewed"))
	poll.UntilSuccess(t, time.Minute, "a login", func() error { return renewed.Ping(t.Context()) })
	awaitResult(t, "explain user User:shop"+as("admin"), 0, `till [^\n]* old .*renewed [^\n]* current `)
}

package ottlatest_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/ottla-io/ottla/ottlatest"
)

func loginAs(t *testing.T, c *ottlatest.Cluster, user string) *kadm.Client {
	t.Helper()
	client, err := kadm.NewOptClient(kgo.SeedBrokers(c.Addrs()...), kgo.SASL(plain.Auth{User: user, Pass: "password"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func TestUnprefixedHandlersLeaveOtherMechanismsAlone(t *testing.T) {
	const oauth = "org.apache.kafka.common.security.oauthbearer."
	c := ottlatest.Start(t, ottlatest.User("alice", "password"),
		ottlatest.Setting("sasl.login.callback.handler.class", oauth+"OAuthBearerLoginCallbackHandler"),
		ottlatest.Setting("sasl.server.callback.handler.class", oauth+"OAuthBearerValidatorCallbackHandler"))
	if _, err := loginAs(t, c, "alice").BrokerMetadata(t.Context()); err != nil {
		t.Error(err)
	}
}

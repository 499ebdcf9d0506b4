package ottlatest_test

import (
	"testing"
	"time"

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

// Kafka treats the requester of a token like its owner when it selects the tokens to describe.
func TestTokenIsListedForItsRequester(t *testing.T) {
	c := ottlatest.Start(t, ottlatest.User("alice", "password"), ottlatest.Setting("delegation.token.secret.key", "key"))
	alice := loginAs(t, c, "alice")
	if _, err := alice.CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{Owner: &kadm.Principal{Type: "User", Name: "bob"}}); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		tokens, err := alice.DescribeDelegationTokens(t.Context(), kadm.Principal{Type: "User", Name: "alice"})
		if len(tokens) == 1 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("got %d tokens, %v", len(tokens), err)
		}
	}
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

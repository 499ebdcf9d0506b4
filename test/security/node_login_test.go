package security

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

const (
	nodeLogin  = "listener.name.plaintext.scram-sha-256." + scramModule
	scramNodes = "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512\nsasl.mechanism.inter.broker.protocol=SCRAM-SHA-256\n" +
		"inter.broker.listener.name=PLAINTEXT\nlistener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n" +
		nodeLogin + aliceLogin + ";\nlistener.name.plaintext.scram-sha-512." + scramModule + ";"
	wayOut = "first move every node to another user"
)

// The dedicated controller does not know the broker's login.
func TestBrokerKeepsTheCredentialOfItsLogin(t *testing.T) {
	t.Parallel()
	controllers, brokers := servertest.Nodes(t, 1, 1, scramNodes, authorizer, "super.users=User:alice;User:ANONYMOUS")
	var servers []*servertest.Server
	for _, n := range append(controllers, brokers...) {
		n.FormatWith(scramUser...)
		n.Format(t)
		servers = append(servers, n.Launch(t))
	}
	servers[1].WaitFor(t, servertest.Started)
	addr := brokers[0].Bootstrap
	client := file(t, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=SCRAM-SHA-512", scramModule+aliceLogin+";")
	alter := func(args ...string) []string {
		return append([]string{"configs", "--bootstrap-server", addr, "--command-config", client, "--alter"}, args...)
	}
	for _, user := range []string{"alice", "bob", "next"} {
		tool(t, alter("--user", user, "--add-config", "SCRAM-SHA-256=[password="+secret+"]")...)
	}
	deleteAs := func(user string, users ...string) map[string]int16 {
		seed := connect(t, addr, kgo.SASL(scram.Auth{User: user, Pass: secret}.AsSha256Mechanism())).SeedBrokers()[0]
		resp, err := deletion(users...).RequestWith(bounded(t), seed)
		check(t, err)
		codes := map[string]int16{}
		for _, r := range resp.Results {
			codes[r.User] = r.ErrorCode
		}
		return codes
	}
	if codes := deleteAs("bob", "alice"); codes["alice"] != kerr.ClusterAuthorizationFailed.Code {
		t.Errorf("without the right: %v, want CLUSTER_AUTHORIZATION_FAILED", codes)
	}
	if codes := deleteAs("alice", "alice", "bob"); len(codes) != 2 || codes["alice"] != kerr.PolicyViolation.Code || codes["bob"] != 0 {
		t.Errorf("two users: %v, want POLICY_VIOLATION for alice only", codes)
	}
	if codes := deleteAs("alice", "bob"); codes["bob"] != kerr.ResourceNotFound.Code {
		t.Errorf("the other user again: %v, want RESOURCE_NOT_FOUND", codes)
	}
	toolFails(t, wayOut, alter("--user", "alice", "--delete-config", "SCRAM-SHA-256")...)
	toolFails(t, wayOut, "users", "add", "alice", "--leaked", "--bootstrap-server", addr, "--command-config", client)

	servers[1].Stop(t)
	brokers[0].Set(t, nodeLogin+strings.Replace(aliceLogin, "alice", "next", 1)+";")
	brokers[0].Start(t)
	toolFails(t, wayOut, alter("--user", "next", "--delete-config", "SCRAM-SHA-256")...)
	tool(t, alter("--user", "alice", "--delete-config", "SCRAM-SHA-256")...)
	tool(t, alter("--user", "alice", "--delete-config", "SCRAM-SHA-512")...) // the tool's own login
}

func TestControllerKeepsTheCredentialOfItsLogin(t *testing.T) {
	t.Parallel()
	n := servertest.New(t, scramNodes)
	n.FormatWith(scramUser...)
	n.Format(t)
	n.Start(t)
	seed := connect(t, n.Controller).SeedBrokers()[0]
	req := deletion("alice")
	resp, err := req.RequestWith(bounded(t), seed)
	check(t, err)
	if code := resp.Results[0].ErrorCode; code != kerr.PolicyViolation.Code {
		t.Errorf("the node's mechanism: error %d, want POLICY_VIOLATION", code)
	}
	req.Deletions[0].Mechanism++
	resp, err = req.RequestWith(bounded(t), seed)
	check(t, err)
	check(t, kerr.ErrorForCode(resp.Results[0].ErrorCode))
}

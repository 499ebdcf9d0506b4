package serve

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

type readyLine struct {
	BootstrapServers, Console, LabURL, CAFile, ClientConfig string
	Passwords                                               map[string]string
}

// startFixture runs ottla cluster until the test ends.
func startFixture(t *testing.T, args ...string) (line readyLine) {
	t.Helper()
	r, w := io.Pipe()
	go func() { w.CloseWithError(runClusterCommand(t.Context(), w, args...)) }()
	t.Cleanup(func() { _, _ = io.ReadAll(r) })
	if err := json.NewDecoder(r).Decode(&line); err != nil {
		t.Fatal(err)
	}
	return line
}

func callLab(t *testing.T, address, action string, wantStatus int) []byte {
	t.Helper()
	form, _ := url.ParseQuery("action=" + action)
	resp, err := http.PostForm(address, form)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != wantStatus {
		t.Fatalf("%s: status %d, %s, %v; want status %d", action, resp.StatusCode, body, err, wantStatus)
	}
	return body
}

func TestClusterHasTheUsersAndACLsOfItsFlags(t *testing.T) {
	line := startFixture(t, "--tls", "--user=alice:se:cret", "--topic=orders", "--topic=orders-audit",
		"--allow=alice:Write:topic:orders*", "--deny=alice:Write:topic:orders-audit")
	authority, err := os.ReadFile(line.CAFile)
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), VerifyConnection: func(s tls.ConnectionState) error {
		if len(s.PeerCertificates[0].AuthorityKeyId) == 0 {
			return errors.New("the certificate has no authority key identifier")
		}
		return nil
	}}
	config.RootCAs.AppendCertsFromPEM(authority)
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(line.BootstrapServers, ",")...), kgo.DialTLSConfig(config),
		kgo.SASL(scram.Auth{User: "alice", Pass: line.Passwords["alice"]}.AsSha512Mechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	for topic, want := range map[string]error{"orders": nil, "orders-audit": kerr.TopicAuthorizationFailed} {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, want) {
			t.Errorf("Produce to %s: %v, want %v", topic, err, want)
		}
	}

	var described readyLine
	if err := json.Unmarshal(callLab(t, line.LabURL, "describe", http.StatusOK), &described); err != nil || !reflect.DeepEqual(described, line) {
		t.Errorf("describe: %+v, %v; want %+v", described, err, line)
	}
	callLab(t, line.LabURL+"x", "describe", http.StatusUnauthorized)
	callLab(t, line.Console+"/lab.json?token=", "kill&node=1", http.StatusUnauthorized)
	callLab(t, strings.Replace(line.LabURL, "/lab.json", "/lab", 1), "kill&node=1", http.StatusUnauthorized)
	asAdmin := strings.Replace(line.Console, "//", "//admin:"+line.Passwords["admin"]+"@", 1) + "/lab.json"
	callLab(t, asAdmin, "status&node=1", http.StatusOK)
	callLab(t, asAdmin, "describe", http.StatusBadRequest)
}

func TestTopicsAndFaultsPassTheLoginOfTheSettings(t *testing.T) {
	line := startFixture(t, "--topic=orders",
		"--override=listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"--override=inter.broker.listener.name=PLAINTEXT",
		"--override=sasl.enabled.mechanisms=PLAIN", "--override=sasl.mechanism.inter.broker.protocol=PLAIN",
		"--override=listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule "+
			`required username="node" password="secret" user_node="secret";`,
		"--override=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"--override=super.users=User:node;User:ANONYMOUS")
	callLab(t, line.LabURL, "freeze&leaderOf=orders", http.StatusOK)
}

func TestResetUndoesAllFaults(t *testing.T) {
	line := startFixture(t, "--brokers=3", "--controllers=1", "--topic=orders:3")
	for _, fault := range []string{"inject&api=Produce&error=INVALID_RECORD", "stop&node=1", "kill&node=2", "fill disk&node=3", "freeze&node=101"} {
		callLab(t, line.LabURL, fault, http.StatusOK)
	}
	callLab(t, line.LabURL, "reset", http.StatusOK)
	callLab(t, line.LabURL, "status&id=1", http.StatusConflict)
	for _, node := range []string{"1", "2", "3", "101"} {
		if status := callLab(t, line.LabURL, "status&node="+node, http.StatusOK); !strings.Contains(string(status), "running") {
			t.Errorf("after the reset: %s", status)
		}
	}
}

func TestADeposedLeaderIsNotTheController(t *testing.T) {
	line := startFixture(t, "--brokers=1", "--controllers=3", "--override=controller.quorum.fetch.timeout.ms=500")
	for range 3 {
		var frozen struct{ Node json.Number }
		if err := json.Unmarshal(callLab(t, line.LabURL, "freeze&node=controller", http.StatusOK), &frozen); err != nil {
			t.Fatal(err)
		}
		callLab(t, line.LabURL, "status&node=controller", http.StatusOK)
		callLab(t, line.LabURL, "thaw&node="+frozen.Node.String(), http.StatusOK)
		if active := callLab(t, line.LabURL, "status&node=controller", http.StatusOK); strings.Contains(string(active), frozen.Node.String()) {
			t.Fatalf("the controller is the one that was frozen: %s", active)
		}
	}
}

func TestClusterRefusesSecurityThatItCannotGive(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // a cluster that starts ends at once
	data := "--data=" + t.TempDir()
	for range 2 {
		if err := runClusterCommand(ctx, io.Discard, data, "--user=alice:secret"); err != nil {
			t.Fatal(err)
		}
	}
	for flag, want := range map[string]string{
		"--user=alice":                     "--user needs NAME:PASSWORD",
		"--allow=alice:Write:orders":       "use USER:OPERATION:TYPE:NAME",
		"--deny=alice:Write:group:billing": "the operations on a group are ALL",
		"--tls":                            "without TLS",
		"--allow=alice:Describe:cluster":   "without ACLs",
		"--user=alice:other":               "without that password for the user alice",
	} {
		if err := runClusterCommand(ctx, io.Discard, data, flag); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", flag, err, want)
		}
	}
}

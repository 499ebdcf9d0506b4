package console

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/test/console/shop"
)

func TestHostAndOrigin(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1})
	v := openConsole(t, c, "127.0.0.1:0")
	for _, host := range []string{"rebound.example", "localhost.example", "127.0.0.1.example:80"} {
		v.with("Host", host).expect(http.StatusMisdirectedRequest, "/topics.json", nil)
	}
	v.with("Host", "LOCALHOST:1234").expect(http.StatusOK, "/", nil) // as through an SSH tunnel
	for _, origin := range []string{"http://other.example", "null", "http://127.0.0.1:1"} {
		v.with("Origin", origin).expect(http.StatusForbidden, "/lab", action("kill", 1))
		v.with("Origin", origin).expect(http.StatusForbidden, "/lab.json", action("kill", 1))
	}
	crossSite := v.with("Sec-Fetch-Site", "cross-site")
	crossSite.expect(http.StatusForbidden, "/topics.json", nil)
	crossSite.with("Sec-Fetch-Mode", "navigate").expect(http.StatusForbidden, "/lab", action("kill", 1))
	crossSite.with("Sec-Fetch-Mode", "navigate").expect(http.StatusForbidden, "/lab.json", action("kill", 1))
	crossSite.with("Sec-Fetch-Mode", "navigate").expect(http.StatusOK, "/lab?action=kill&node=1", nil)
	r := v.with("Origin", v.url).expect(http.StatusOK, "/", nil)
	if !c.Nodes[0].Running() || !strings.HasPrefix(r.header.Get("Content-Security-Policy"), "default-src 'self';") {
		t.Errorf("the node runs: %t; headers: %v", c.Nodes[0].Running(), r.header)
	}
	for listener, want := range map[string]string{"9080": "host:port", "ftp://127.0.0.1:0": "host:port", "https://127.0.0.1:0": "needs a certificate"} {
		if _, err := c.OpenConsole(listener); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", listener, err)
		}
	}
}

func (v visitor) logIn(user, password string) (session visitor) {
	v.t.Helper()
	shop.Eventually(v.t, func() error { // the node may not have the credential yet
		r := v.send("/login", url.Values{"user": {user}, "password": {password}, "next": {"//other.example"}})
		cookie, attributes, _ := strings.Cut(r.header.Get("Set-Cookie"), ";")
		if session = v.with("Cookie", cookie); r.header.Get("Location") != "/" || !strings.Contains(attributes, "HttpOnly") {
			return fmt.Errorf("login of %s: status %d, %v", user, r.status, r.header)
		}
		return nil
	})
	return session
}

// A host name in the settings means that a proxy exposes the console.
func TestLoginOnAPlaintextCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1}, "ottla.console.hosts=console.example")
	v := openConsole(t, c, "127.0.0.1:0").with("Host", "console.example")
	setPassword := func(password string) {
		_, err := kadm.NewClient(shop.Client(t, c.BootstrapServers())).AlterUserSCRAMs(t.Context(), nil,
			[]kadm.UpsertSCRAM{{User: "ops", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
		shop.Check(t, err)
	}
	for _, path := range shop.Pages {
		v.expect(http.StatusUnauthorized, path, nil)
	}
	v.expect(http.StatusUnauthorized, "/lab", action("kill", 1))
	v.expect(http.StatusUnauthorized, "/lab.json", action("kill", 1))
	setPassword("first")
	first := v.logIn("ops", "first")
	first.await("/", "Log out")
	v.expect(http.StatusUnauthorized, "/login", url.Values{"user": {"ops"}, "password": {""}})
	setPassword("second")
	second := v.logIn("ops", "second")
	const why = "your user was removed, or its password has changed"
	if !strings.Contains(first.expect(http.StatusUnauthorized, "/", nil).body, why) || strings.Contains(v.send("/", nil).body, "session has ended") {
		t.Error("the login must say why a session has ended, and only to its user")
	}
	for password, status := range map[string]int{"first": http.StatusUnauthorized, "second": http.StatusOK} {
		v.with("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("ops:"+password))).expect(status, "/quorum.json", nil)
	}
	second.expect(http.StatusSeeOther, "/logout", url.Values{})
	second.expect(http.StatusUnauthorized, "/", nil)
}

func TestACLsOverTLS(t *testing.T) {
	t.Parallel()
	const password = "hunter2"
	users := map[string]string{"admin": password, "dev": password, "ops": password}
	c := startCluster(t, cluster.Options{Brokers: 2, Controllers: 1, Security: cluster.Security{TLS: true, SASL: true, ACLs: true, Users: users}},
		"ottla.console.listener=https://127.0.0.1:0", "listener.name.console.ssl.keystore.type=PEM")
	for _, ignored := range c.Nodes[0].Config().Ignored() {
		if strings.Contains(ignored.Key, "console") {
			t.Errorf("reported as without effect: %v", ignored)
		}
	}
	authority, err := os.ReadFile(filepath.Join(c.Dir(), cluster.AuthorityFile))
	shop.Check(t, err)
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(authority)
	v := openConsole(t, c, "https://127.0.0.1:0")
	v.transport.TLSClientConfig = trust
	options := []kgo.Opt{kgo.DialTLSConfig(trust), kgo.SASL(plain.Auth{User: "admin", Pass: password}.AsMechanism()), kgo.TransactionalID("payroll-run")}
	populateSecured(t, shop.Client(t, c.BootstrapServers(), options...), password)

	v.expect(http.StatusUnauthorized, "/topics", nil)
	admin, dev, ops := v.logIn("admin", password), v.logIn("dev", password), v.logIn("ops", password)
	admin.await("/", "Healthy", "1 of 1 voter; 2 of 2 brokers serving")
	admin.await("/transactions", "payroll-run", "payroll-0", "--command-config client.properties")
	admin.await("/metadata-log?type=Config", "ssl.key.password = (hidden)")
	admin.await("/metadata-log.json?type=UserScramCredential", `"StoredKey","Value":"(hidden)"`)
	admin.await("/brokers/2", "sasl.jaas.config")
	for _, path := range []string{"/", "/metadata-log.json?type=Config", "/brokers/1.json?defaults=1", "/brokers/2"} {
		admin.lacks(path, password)
	}

	dev.await("/group?id=billing", "orders-0")
	dev.await("/groups", "billing", "1 group<")
	for _, path := range []string{"/topics", "/groups", "/group?id=billing", "/transactions", "/topics/orders"} {
		dev.lacks(path, "payroll", "Configuration", `id="producers"`)
	}
	dev.await("/topics/orders", "User:dev needs Describe on the cluster", "without DescribeConfigs")
	dev.await("/transactions", "orders-0", "hidden without Read")
	for _, path := range []string{
		"/overview.json", "/quorum", "/problems", "/metadata-log", "/brokers", "/brokers/1", "/balance", "/mirrors", "/lab", "/group?id=payroll",
		"/topics/payroll", "/topics/payroll/0.json", "/topics/none", "/topics/orders/0/records",
		"/topics/orders/records", "/topics/orders/records.json?q=a", "/topics/orders/0/records/0", "/topics/orders/0/records/0/value",
	} {
		dev.expect(http.StatusForbidden, path, nil)
	}

	// Nobody learns from the suffix of a path whether the hidden topic payroll.json exists.
	admin.await("/topics/payroll.json", "<title>payroll.json")
	for _, viewer := range []visitor{v, dev} {
		existing, missing := viewer.send("/topics/payroll.json", nil), viewer.send("/topics/missing.json", nil)
		if existing.status != missing.status || strings.ReplaceAll(existing.body, "payroll", "missing") != missing.body {
			t.Errorf("an existing topic gives %+v, a missing one %+v", existing, missing)
		}
	}

	// Describe on a group does not show the members that read a hidden topic.
	shop.Client(t, c.BootstrapServers(), options[0], options[1], kgo.ServerSideBalancer(), kgo.ClientID("clerk"), kgo.ConsumerGroup("audit"), kgo.ConsumeTopics("payroll"))
	admin.await("/group.json?id=audit", `"Type":"consumer"`, "clerk", "payroll: 0")
	dev.await("/group?id=audit", "The members are hidden")
	dev.lacks("/group.json?id=audit", "clerk", "payroll")

	// Read on a topic does not show the hidden groups that read it.
	read := kadm.NewACLs().Allow("User:dev").Topics("orders").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
	_, err = kadm.NewClient(shop.Client(t, c.BootstrapServers(), options[:2]...)).CreateACLs(t.Context(), read)
	shop.Check(t, err)
	admin.await("/topics/orders/0/records/0", "billing", "payroll")
	dev.await("/topics/orders/0/records/0.json", "billing", `"Total":1`)
	dev.lacks("/topics/orders/0/records/0", "payroll")

	ops.expect(http.StatusForbidden, "/lab", action("kill", 2))
	ops.expect(http.StatusForbidden, "/lab.json", action("kill", 2))
	admin.lab("stop", 2)
	admin.await("/problems", "payroll-0")
	for _, path := range []string{"/", "/problems.json", "/metadata-log.json", "/brokers/1.json", "/lab"} {
		ops.lacks(path, "payroll", "ssl.key")
	}
}

// populateSecured lets dev describe orders and billing, and ops the cluster. Nobody may see payroll.
func populateSecured(t *testing.T, client *kgo.Client, secret string) {
	t.Helper()
	shop.Check(t, client.BeginTransaction())
	for _, topic := range []string{"orders", "payroll"} {
		shop.CreateTopic(t, client, topic, 1, "retention.ms=999999999")
		shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
		shop.Commit(t, client, "billing", topic, 0)
	}
	shop.Commit(t, client, "payroll", "orders", 0)
	shop.CreateTopic(t, client, "payroll.json", 1)
	admin := kadm.NewClient(client)
	for _, b := range []*kadm.ACLBuilder{kadm.NewACLs().Allow("User:ops").Clusters(), kadm.NewACLs().Allow("User:dev").Topics("orders").Groups("billing", "audit")} {
		_, err := admin.CreateACLs(t.Context(), b.Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral))
		shop.Check(t, err)
	}
	altered, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "listener.name.spare.ssl.key.password", Value: &secret}}, 1)
	shop.Check(t, err)
	shop.Check(t, altered[0].Err)
}

func TestInspectionNeedsClusterAction(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1}, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	client := rpc.NewClient(real.New(real.Options{}), c.BootstrapServers(), "test")
	defer client.Close()
	r, err := inspect.Await(t.Context(), func(done func(inspect.Reply[protocol.Response])) {
		client.Send(&protocol.InspectRequest{Query: []byte(`{"Query":"status","Arg":{}}`)}, 0, 60*inspect.Timeout, func(resp protocol.Response, err error) {
			done(inspect.Reply[protocol.Response]{Value: resp, Err: err})
		})
	})
	shop.Check(t, err)
	shop.Check(t, r.Err)
	if resp := r.Value.(*protocol.InspectResponse); resp.ErrorCode != kerr.ClusterAuthorizationFailed.Code || len(resp.ResponseData) > 0 {
		t.Errorf("an anonymous client got %+v", resp)
	}
}

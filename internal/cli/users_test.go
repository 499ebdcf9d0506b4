package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/ottlatest"
)

func TestAUserFromAddToRemove(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.TLS(), ottlatest.User("other", "secret"), ottlatest.Allow("other", "Read", ottlatest.OnTopic("shop.*")),
		ottlatest.Topic("shop.orders", 1), ottlatest.Topic("shopping", 1))
	r := ruledCluster{t, c, t.TempDir()}
	text, err := os.ReadFile(c.ClientFile())
	if err != nil {
		t.Fatal(err)
	}
	r.write("admin.properties", string(text))
	asAdmin := func(line, want string) {
		t.Helper()
		r.expect("ottla "+line+" --command-config admin.properties", want)
	}

	asAdmin("users add shop --file shop.properties", "Created user shop.")
	r.expect("ottla topics --list --json --command-config shop.properties", "shop.orders")
	if r.try("ottla topics --list --command-config shop.properties", "shopping") == nil {
		t.Error("the user sees a topic outside its prefix")
	}
	r.expect("ottla topics --delete --topic shop.orders --command-config shop.properties", "TopicAuthorizationException")
	r.expect("ottla users add sly --file sly.properties --command-config shop.properties", "ask an administrator")
	asAdmin("users add shop --file shop.properties", "may have the only copy")
	asAdmin("users add shop --file again.properties", "--new-password")
	asAdmin("users add reports --prefix shop. --read-only --client librdkafka", "ssl.ca.location="+filepath.Dir(c.ClientFile()))
	for line, want := range map[string]string{
		"add *": "a name has", "add CN=admin": "a name has", "remove *": "a name has", "add ANONYMOUS": "a name has", "add a b": "one user",
		"add a --prefix=": "--prefix", "add a --prefix shop*": "--prefix", "add a --prefix __": "--prefix", "add a --client go": "--client",
		"add a --listener NONE": "--listener: SASL_SSL", "add a --new-password": "does not exist", "add shop --new-password --read-only": "--read-only",
	} {
		asAdmin("users "+line, want)
	}

	asAdmin("users add shop.eu", "covers the topics and groups shop.eu.*")
	asAdmin("users add shop.eu --prefix shop.eu.", "Created user shop.eu.")
	asAdmin("users add team.a", "Created user team.a.")
	asAdmin("users add team", "covers the topics and groups team.a.*")
	asAdmin("acls --add --allow-principal User:old --operation All --topic shopping", "User:old")
	r.await("ottla acls --list --command-config admin.properties", "User:old")
	asAdmin("users add old --read-only", "It also has 1 ACL from before")

	asAdmin("users add shop --new-password --file next.properties", "has a new password")
	r.await("ottla topics --list --command-config shop.properties", "invalid credentials")
	r.await("ottla topics --list --command-config next.properties", "shop.orders")
	asAdmin("configs --alter --user shop --add-config SCRAM-SHA-256=[password=x]", "Completed")
	asAdmin("configs --alter --user shop --add-config producer_byte_rate=1000000", "Completed")
	asAdmin("configs --alter --user shop --client c --add-config consumer_byte_rate=1000000", "Completed")
	r.await("ottla configs --describe --user shop --client c --command-config admin.properties", "consumer_byte_rate")
	asAdmin("users remove shop", "Removed user shop: 2 credentials, 10 ACLs, 2 quotas.")
	r.await("ottla users remove shop --command-config admin.properties", "has no password, ACL or quota")
	asAdmin("acls --list", "User:other")

	files, _ := filepath.Glob(filepath.Join(r.dir, "*")) // the pattern is valid
	if got := strings.ReplaceAll(strings.Join(files, " "), r.dir+"/", ""); got != "admin.properties next.properties shop.properties" {
		t.Errorf("a refused command has left or removed a file: %s", got)
	}
}

func TestAPasswordStaysIfItsSuccessorCannotBeWritten(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.TLS(), ottlatest.User("other", "secret"), ottlatest.Allow("other", "Read", ottlatest.OnTopic("t")))
	file := filepath.Join(t.TempDir(), "shop.properties")
	closed, out := io.Pipe()
	_ = closed.Close() // it never fails
	for _, step := range []struct {
		args string
		out  io.Writer
		code int
	}{
		{"users add shop --file " + file + " --command-config " + c.ClientFile(), io.Discard, 0},
		{"users add shop --new-password --command-config " + c.ClientFile(), out, 1},
		{"users add later --command-config " + c.ClientFile(), io.Discard, 0}, // the broker then knows all earlier changes
		{"topics --list --command-config " + file, io.Discard, 0},
	} {
		var errs strings.Builder
		code := run(t.Context(), append(strings.Fields("ottla "+step.args), "-b", c.BootstrapServers()), strings.NewReader(""), step.out, &errs)
		if code != step.code {
			t.Fatalf("ottla %s exits with %d: %s", step.args, code, &errs)
		}
	}
}

func TestAClientFileStaysIfTheResultIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{secured: true}, true)
		w.way.loses = func(key int16) bool { return key == kmsg.AlterUserSCRAMCredentials.Int16() }
		for _, flags := range []string{"--file $DIR/first", "--new-password --file $DIR/second"} {
			file := flags[strings.Index(flags, "$"):]
			w.expect(t.Context(), "users add shop "+flags, `(?s)the result is unknown.*Keep `+file+`.*exit 1`)
			w.expect(t.Context(), "topics --list --command-config "+file, `exit 0`)
		}
		w.way.loses = nil
		w.expect(t.Context(), "acls --add --deny-principal User:limited --operation Alter --cluster", `exit 0`)
		w.expect(t.Context(), "users add later", `exit 0`) // the brokers then know that ACL
		w.logIn("limited", "secret")
		w.expect(t.Context(), "users add shop --new-password --file $DIR/refused", `(?s)set the password of shop: .*exit 1`)
		if _, err := os.Stat(w.expand("$DIR/refused")); err == nil {
			t.Error("the file with a refused password stays")
		}
	})
}

func TestALeakedPasswordOfOnesOwnLoginKeepsItsRights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{secured: true}, true)
		w.expect(t.Context(), "users add ops --file $DIR/old", `exit 0`)
		w.expect(t.Context(), "acls --add --allow-principal User:ops --operation All --cluster", `exit 0`)
		w.expect(t.Context(), "acls --add --deny-principal User:ops --operation All --topic ops.secret", `exit 0`)
		w.expect(t.Context(), "configs --alter --user ops --add-config producer_byte_rate=1000000", `exit 0`)
		w.expect(t.Context(), "users add nobody --leaked", `does not exist; leave out --leaked`)
		w.expect(t.Context(), "users add ops --leaked --read-only", `--read-only`)
		w.Node(3).Kill()
		time.Sleep(20 * time.Second) // until it is fenced
		w.expect(t.Context(), "users add ops --leaked --file $DIR/new --command-config $DIR/old", `(?s)Broker 3 is down.*connections are closed.*exit 0`)
		w.expect(t.Context(), "topics --list --command-config $DIR/old", `invalid credentials`)
		w.expect(t.Context(), "topics --describe --topic ops.secret --command-config $DIR/new", `(?i)authoriz`)
		w.expect(t.Context(), "configs --describe --user ops --command-config $DIR/new", `producer_byte_rate`)
	})
}

func TestALeakIsNotCalledClosedWhileABrokerIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{secured: true}, true)
		w.expect(t.Context(), "users add shop", `exit 0`)
		var hasChanged atomic.Bool
		w.way.loses = func(key int16) bool {
			if key == kmsg.AlterUserSCRAMCredentials.Int16() {
				hasChanged.Store(true)
			}
			return hasChanged.Load() && key == kmsg.DescribeUserSCRAMCredentials.Int16()
		}
		w.expect(t.Context(), "users add shop --leaked --file $DIR/new", `(?s)may still work: the brokers 1, ?2, ?3 have not confirmed.*exit 1`)
		w.expect(t.Context(), "topics --list --command-config $DIR/new", `exit 0`)
	})
}

// One's own login is the slow case, because the confirmation needs new connections.
func TestALeakIsConfirmedOverASlowWay(t *testing.T) {
	for _, slow := range []way{{delay: 300 * time.Millisecond}, {delay: time.Second}, {loginDelay: 11 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, condition{secured: true}, true)
			w.expect(t.Context(), "users add ops --file $DIR/old", `exit 0`)
			w.expect(t.Context(), "acls --add --allow-principal User:ops --operation All --cluster", `exit 0`)
			w.way = slow
			w.expect(t.Context(), "users add ops --leaked --file $DIR/new --command-config $DIR/old", `(?s)connections are closed.*exit 0`)
		})
	}
}

// The broker learns of the leak and of a later, plain change at once.
func TestABrokerThatLagsClosesTheConnectionsOfALeakedPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{secured: true}, true)
		client, err := kgo.NewClient(kgo.SeedBrokers(w.Node(3).Addr()), kgo.Dialer(w.DialContext), kgo.ConnIdleTimeout(10*time.Minute),
			kgo.SASL(scram.Auth{User: "narrow", Pass: "secret"}.AsSha512Mechanism()))
		needs(t, err)
		defer client.Close()
		use := func() error {
			_, err := new(kmsg.ApiVersionsRequest).RequestWith(t.Context(), client.SeedBrokers()[0])
			return err
		}
		needs(t, use())
		w.cutOffFirstAddress()
		w.expect(t.Context(), "users add narrow --leaked", `(?s)Broker 3 is down or cut off.*exit 0`)
		w.expect(t.Context(), "users add narrow --new-password", `exit 0`)
		needs(t, use())
		w.Node(3).Reconnect()
		time.Sleep(20 * time.Second)
		if use() == nil {
			t.Error("the connection is still open")
		}
	})
}

func TestOneClientFileServesTwoClusters(t *testing.T) {
	t.Parallel()
	start := func() *ottlatest.Cluster {
		return ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.TLS(), ottlatest.User("other", "secret"),
			ottlatest.Allow("other", "Read", ottlatest.OnTopic("t")), ottlatest.Topic("shop.orders", 1))
	}
	first, second := start(), start()
	dir := t.TempDir()
	expect := func(c *ottlatest.Cluster, line, want string) {
		t.Helper()
		if !strings.Contains(line, "--command-config") {
			line += " --command-config " + c.ClientFile()
		}
		var out strings.Builder
		args := strings.Fields("ottla " + strings.ReplaceAll(line, "$DIR", dir) + " -b " + c.BootstrapServers())
		code := run(t.Context(), args, strings.NewReader(""), &out, &out)
		if got := fmt.Sprint(&out, "exit ", code); !regexp.MustCompile("(?s)" + want).MatchString(got) {
			t.Errorf("%s: want %s in:\n%s", line, want, got)
		}
	}
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		needs(t, err)
		return string(text)
	}

	expect(first, "users add shop --file $DIR/shop", "exit 0")
	needs(t, os.WriteFile(filepath.Join(dir, "shop"), []byte(read("shop")+"client.id=till\n"), 0o600))
	expect(first, "users add shop --from $DIR/shop", "already for this cluster.*exit 1")
	expect(second, "users add till --from $DIR/shop", `of user "shop", not of till`)
	expect(second, "users add shop --from $DIR/missing", "no such file")
	expect(second, "users add shop --from $DIR/shop --new-password", "cannot be combined")
	expect(second, "users add shop --from $DIR/shop --leaked", "does not exist")
	expect(second, "users add shop --from $DIR/shop --file $DIR/both", "It got no ACL.*bootstrap.servers="+second.BootstrapServers()+".*exit 0")
	expect(second, "topics --list --command-config $DIR/both", `\A(Warning[^\n]*)?\s*exit 0`)
	expect(second, "users add shop --from $DIR/both --prefix shop. --file $DIR/again", "It may create, write and read.*exit 0")
	if both := read("both"); both != read("again") || !strings.Contains(both, "\nclient.id=till\n") || !strings.Contains(both, "servers="+first.BootstrapServers()) {
		t.Errorf("the copy has lost a line, or a second copy differs:\n%s", both)
	}
	expect(first, "topics --list --command-config $DIR/both", "shop.orders")
	expect(second, "topics --list --command-config $DIR/both", "shop.orders")

	expect(first, "users add shop --leaked --file $DIR/safe", "exit 0")
	expect(second, "users add shop --from $DIR/safe --leaked --file $DIR/safe-both", "connections are closed.*exit 0")
	expect(second, "topics --list --command-config $DIR/both", "invalid credentials")
	expect(second, "topics --list --command-config $DIR/safe-both", "shop.orders")

	expect(first, "users add worker --client connect --file $DIR/worker", "exit 0")
	expect(second, "users add worker --from $DIR/worker --allow Read:topic:t --file $DIR/worker-both", `too\. It has Read on topic t\.\n.*exit 0`)
	if both := read("worker-both"); strings.Count(both, "BEGIN") != 8 || strings.Count(both, "sasl.jaas.config=") != 4 {
		t.Errorf("one of a worker's four logins lacks a CA:\n%s", both)
	}

	expect(first, "users add go --client json --file $DIR/go", "exit 0")
	needs(t, os.WriteFile(filepath.Join(dir, "go"), []byte(strings.Replace(read("go"), "{", `{"own": 9007199254740993,`, 1)), 0o600))
	expect(second, "users add go --from $DIR/go --file $DIR/go-both", "exit 0")
	if !strings.Contains(read("go-both"), `"own": 9007199254740993`) {
		t.Errorf("the copy has lost a value:\n%s", read("go-both"))
	}
	logInWithJSON(t, read("go-both"), "")
	logInWithJSON(t, read("go-both"), second.BootstrapServers())

	expect(first, "users add py --client librdkafka --file $DIR/py", "exit 0")
	expect(second, "users add py --from $DIR/py", "add --file")
	expect(second, "users add py --from $DIR/py --read-only --file $DIR/py-both", "It may read the topics py.*exit 0")
	if !strings.Contains(read("py-both"), "ssl.ca.location="+dir+"/py-both.ca.pem\n") || strings.Count(read("py-both.ca.pem"), "BEGIN") != 2 {
		t.Errorf("the copy for librdkafka lacks a CA:\n%s", read("py-both"))
	}
}

// logInWithJSON is an application that has only its client file, and perhaps another address.
func logInWithJSON(t *testing.T, text, address string) {
	t.Helper()
	var file struct {
		Servers  string `json:"bootstrap.servers"`
		User     string `json:"sasl.username"`
		Password string `json:"sasl.password"`
		CA       string `json:"ssl.ca.pem"`
	}
	needs(t, json.Unmarshal([]byte(text), &file))
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM([]byte(file.CA))
	client, err := kgo.NewClient(kgo.SeedBrokers(cmp.Or(address, file.Servers)), kgo.DialTLSConfig(&tls.Config{RootCAs: trusted}),
		kgo.SASL(scram.Auth{User: file.User, Pass: file.Password}.AsSha512Mechanism()))
	needs(t, err)
	defer client.Close()
	needs(t, client.Ping(t.Context()))
}

func TestAUserGetsWhatAllowNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{secured: true}, true)
		for _, bad := range []string{"Read", "Read:topic", "Read:topic:", "Read:topics:a", "Read:topic:a*b", "Read:topic:**", "Alter:cluster:x"} {
			w.expect(t.Context(), "users add app --allow "+bad, `(?s)write OPERATIONS:cluster or.*exit [12]`)
		}
		for _, bad := range []string{"Write:group:a", "Raed:topic:a", ":topic:a", "Read,:topic:a", "Any:topic:a"} {
			w.expect(t.Context(), "users add app --allow "+bad, `(?s)does not apply.*exit [12]`)
		}
		for _, topic := range []string{"app.a-repartition", "app.kept", "theirs", "theirs2"} {
			w.expect(t.Context(), "topics --create --topic "+topic, `exit 0`)
		}
		w.expect(t.Context(), "users add app --file $DIR/app --allow Read:topic:theirs --allow Delete:topic:app.a-* --allow Describe:group:* --allow Describe:cluster",
			`(?s)groups app\.\*\. It has Read on topic theirs; Delete on topic app.a-\*; Describe on group \*; Describe on cluster\..*exit 0`)
		w.expect(t.Context(), "users add app --new-password --allow Read:topic:t", `cannot be combined`)
		w.expect(t.Context(), "acls --list --group *", `User:app`)
		const asApp = " --command-config $DIR/app"
		w.expect(t.Context(), "topics --list"+asApp, `(?m)^theirs\n+exit 0`)
		w.expect(t.Context(), "topics --delete --topic app.kept"+asApp, `(?i)authoriz`)
		w.expect(t.Context(), "topics --delete --topic app.a-repartition"+asApp, `exit 0`)
	})
}

func TestOnlyAnAllowedUserConfiguresItsGroupsAndWritesNoLettersToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{secured: true}, true)
		w.expect(t.Context(), "users add app --file $DIR/app --allow AlterConfigs:group:app.* --allow Write:topic:dlq.app --allow AlterConfigs:topic:dlq.managed", `exit 0`)
		for user, flags := range map[string]string{"writer": "", "reader": " --read-only"} {
			w.expect(t.Context(), "users add "+user+" --file $DIR/"+user+flags, `exit 0`)
			w.expect(t.Context(), "configs --command-config $DIR/"+user+" --alter --group "+user+".jobs --add-config share.auto.offset.reset=earliest", `(?is)authoriz.*exit 1`)
		}
		for _, step := range [][2]string{
			{"app.jobs --add-config share.auto.offset.reset=earliest", `exit 0`},
			{"other.jobs --add-config share.auto.offset.reset=earliest", `(?i)authoriz`},
			{"app.jobs --add-config errors.deadletterqueue.topic.name=dlq.other", `(?is)topic_?authoriz.*exit 1`},
			{"app.jobs --add-config errors.deadletterqueue.topic.name=dlq.app", `exit 0`},
			{"app.jobs --add-config errors.deadletterqueue.topic.name=dlq.managed", `exit 0`},
			{"app.jobs --delete-config errors.deadletterqueue.topic.name", `exit 0`},
		} {
			w.expect(t.Context(), "configs --command-config $DIR/app --alter --group "+step[0], step[1])
		}

		props, err := admin.ReadProperties(w.expand("$DIR/app"))
		needs(t, err)
		login, err := admin.Options(w.Addrs(), props)
		needs(t, err)
		client, err := kgo.NewClient(append(login, kgo.Dialer(w.DialContext))...)
		needs(t, err)
		defer client.Close()
		for topic, want := range map[string]error{"dlq.app": nil, "dlq.other": kerr.TopicAuthorizationFailed} {
			legacy := kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "app.jobs",
				Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "errors.deadletterqueue.topic.name", Value: &topic}},
			}}}
			resp, err := legacy.RequestWith(t.Context(), client)
			needs(t, err)
			if got := kerr.ErrorForCode(resp.Resources[0].ErrorCode); !errors.Is(got, want) {
				t.Errorf("AlterConfigs with %s: %v", topic, got)
			}
		}
	})
}

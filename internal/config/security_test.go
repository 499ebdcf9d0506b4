package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// nodeWith builds a node from key=value lines over the base settings; a bare key is removed.
func nodeWith(lines ...string) (*Node, error) {
	settings := base()
	for _, line := range lines {
		if key, value, ok := strings.Cut(line, "="); ok {
			settings[key] = value
		} else {
			delete(settings, key)
		}
	}
	n, err := build(settings)
	if err != nil {
		return nil, err
	}
	return n, n.CheckSupported()
}

func expectProblem(t *testing.T, input any, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%v: got %v, want %q", input, err, want)
	}
}

const (
	tlsListeners = "listeners=SSL://localhost:9092,CONTROLLER://localhost:9093\nadvertised.listeners\ninter.broker.listener.name=SSL"
	tlsMap       = "\nlistener.security.protocol.map=SSL:SSL,CONTROLLER:SSL"
)

func TestNoListenerIsPlaintextByAccident(t *testing.T) {
	const brokerOnly = "\nprocess.roles=broker\ncontroller.quorum.voters\ncontroller.quorum.bootstrap.servers=localhost:9093\nlisteners=SSL://localhost:9092"
	for lines, want := range map[string]string{
		"listener.security.protocol.map":                                           "",
		tlsListeners + tlsMap + " , ,":                                             "",
		tlsListeners + tlsMap + ",ssl:PLAINTEXT":                                   "has both SSL and ssl",
		tlsListeners + "\nlistener.security.protocol.map":                          "listener CONTROLLER has no security protocol",
		tlsListeners + brokerOnly + "\nlistener.security.protocol.map":             "how to connect to controller listener CONTROLLER",
		tlsListeners + brokerOnly + "\n" + protocolMapKey + "=SSL:SSL":             "how to connect to controller listener CONTROLLER",
		"inter.broker.listener.name=PLAINTEXT\nsecurity.inter.broker.protocol=SSL": "remove one of them",
		"listener.name.ext.tls.ssl.client.auth=yes":                                "ssl.client.auth",
		"super.users=${file:/a:b}":                                                 "declares no provider",
		"delegation.token.secret.key=${env:KEY}":                                   "declares no provider",
		"broker.rack=${env:ZONE}":                                                  "",
		"zookeeper.metadata.migration.enable=True":                                 "Finalize the migration",
		"zookeeper.metadata.migration.enable=false":                                "",
		"process.roles\nzookeeper.connect=localhost:2181":                          "cannot run in ZooKeeper mode",
	} {
		_, err := nodeWith(strings.Split(lines, "\n")...)
		expectProblem(t, lines, err, want)
	}
}

func TestJVMOptionsThatRestrictTLS(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"strict": "jdk.certpath.disabledAlgorithms=RSA keySize < 4096", "dns": "networkaddress.cache.ttl=30"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ variable, option, want string }{
		{"KAFKA_OPTS", "-Dcom.sun.net.ssl.checkRevocation=true", "would admit revoked certificates"},
		{"KAFKA_OPTS", "-Dcom.sun.net.ssl.checkRevocation=false", ""},
		{"JAVA_TOOL_OPTIONS", `-Xss1m "-Dcom.sun.net.ssl.checkRevocation=TRUE"`, "would admit revoked certificates"},
		{"KAFKA_JVM_PERFORMANCE_OPTS", "-Djdk.tls.namedGroups=secp384r1", "jdk.tls.namedGroups"},
		{"KAFKA_OPTS", "-Djava.security.properties==" + dir + "/strict", "jdk.certpath.disabledAlgorithms"},
		{"KAFKA_OPTS", "-Djava.security.properties=" + dir + "/dns", ""},
	} {
		t.Run(c.variable, func(t *testing.T) {
			t.Setenv(c.variable, c.option)
			_, err := nodeWith(strings.Split(tlsListeners+tlsMap, "\n")...)
			expectProblem(t, c.option, err, c.want)
			_, err = nodeWith()
			expectProblem(t, c.option+" without TLS", err, "")
		})
	}
}

func TestVariablesAreReadAsProperties(t *testing.T) {
	for variable, want := range map[string]string{
		"KAFKA_X=Module required \\\n  user_a=\"b\";\n": `Module required user_a="b";`,
		"KAFKA_X=Module required\n  user_a=\"b\";":      "Module required\nuser_a=\"b\";",
		`KAFKA_X=RULE:^CN=(\\w+)$/$1/`:                  `RULE:^CN=(\w+)$/$1/`,
		`KAFKA_X=a\nb\u00e9\`:                           "a\nbé",
		`KAFKA_X=\ud83d\uDE00\\ud83d`:                   `😀\ud83d`,
		`KAFKA_LOG_DIRS=C:\données`:                     `C:\données`,
	} {
		if e := FromEnvironment([]string{variable})[0]; e.Value != want || e.Err != nil {
			t.Errorf("%q: got %q (%v), want %q", variable, e.Value, e.Err, want)
		}
	}
	for variable, want := range map[string]string{"KAFKA_SUPER_USERS=User:a;\nUser:b": "reads only the first", `KAFKA_BROKER_RACK=\u12`: `KAFKA_BROKER_RACK: \u is not followed`} {
		_, err := New(FromEnvironment([]string{variable}))
		expectProblem(t, variable, err, want)
	}
}

// Stored listeners that contradict the file leave no listener more open than they say.
func TestListeningFailsClosed(t *testing.T) {
	const own = "listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093"
	const protocols = protocolMapKey + "=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,"
	n, err := nodeWith(own+",OLD://localhost:9094", "advertised."+own, protocols+"OLD:PLAINTEXT")
	if err != nil {
		t.Fatal(err)
	}
	for stored, unusable := range map[string]string{
		protocols + "OLD:SSL":         "OLD",
		own + ",NEW://localhost:9095": "OLD",
		own + ",NEW://localhost:9095\n" + protocols + "NEW:SSL\nlistener.name.new.ssl.client.auth=yes": "NEW",
		own + ",NEW://localhost:9095\n" + protocols + "NEW:SSL\nssl.client.auth=yes":                   "NEW",
		own + ",NEW://localhost:9095\n" + protocols + "NEW:SSL\nssl.client.auth=required":              "",
	} {
		layers := Layers{Node: n, Broker: map[string]string{}}
		for line := range strings.SplitSeq(stored, "\n") {
			key, value, _ := strings.Cut(line, "=")
			layers.Broker[key] = value
		}
		got := layers.Listening()
		if unusable != "" && (len(got.Unusable) != 1 || got.Unusable[unusable] == nil) {
			t.Errorf("%s: unusable are %v, want %s", stored, got.Unusable, unusable)
		}
		added, fromFile := got.ListenerView("NEW")("ssl.client.auth"), got.ListenerView("PLAINTEXT")("ssl.client.auth")
		if unusable == "" && (len(got.Unusable) > 0 || added != "required" || fromFile != "none") {
			t.Errorf("%s: unusable are %v; ssl.client.auth is %s for the added listener and %s for the file's", stored, got.Unusable, added, fromFile)
		}
	}
}

func TestProviderFailureKeepsTheLastValue(t *testing.T) {
	n, err := nodeWith()
	path := filepath.Join(t.TempDir(), "values")
	if err != nil || os.WriteFile(path, []byte("ms=-1\nbad=hunter2"), 0o600) != nil {
		t.Fatal("set up:", err)
	}
	layers := Layers{Node: n, Cluster: map[string]string{
		providersKey: "f", providersKey + ".f.class": fileProvider, "log.retention.ms": "${f:" + path + ":ms}", "log.roll.ms": "${f:" + path + ":bad}",
	}}
	n.Adopt(layers.Resolve())
	if _, err := layers.Parse(ClusterLevel, "log.roll.ms"); err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("an invalid value from a provider gives %v", err)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	r := layers.Resolve()
	n.Adopt(r)
	if v, _ := layers.Lookup("log.retention.ms"); v != "-1" || r.Failed()["log.retention.ms"] == nil {
		t.Errorf("log.retention.ms is %q, and the failures are %v", v, r.Failed())
	}
}

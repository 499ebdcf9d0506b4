//go:build interop

package text

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

const casesPerOperation = 3000

// odd are characters that Go and Java trim, fold or count differently.
var odd = []string{
	" ", "\t", "\x00", "\x0b", "\x1f", "\u0085", "\u00a0", "\u2003", "\u2028", "\u3000", "\ufeff",
	"ß", "İ", "ı", "ſ", "\u212a", "ǅ", "ﬁ", "é", "٣", "５", "𐐨", "😀",
}

type generator struct{ *rand.Rand }

func (g generator) pick(words ...string) string { return words[g.IntN(len(words))] }

// spoil joins parts, and puts odd characters at some of the joints.
func (g generator) spoil(parts ...string) string {
	var b strings.Builder
	for _, part := range append(parts, "") {
		if g.IntN(2*len(parts)+2) == 0 {
			b.WriteString(g.pick(odd...))
		}
		b.WriteString(part)
	}
	return b.String()
}

// some joins up to four of the words.
func (g generator) some(words ...string) string {
	parts := make([]string, 1+g.IntN(4))
	for i := range parts {
		parts[i] = g.pick(words...)
	}
	return g.spoil(parts...)
}

var valueWords = map[string][]string{
	"auto.create.topics.enable":             {"true", "FALSE", "falſe", ""},
	"log.retention.bytes":                   {"-", "+", "0", "17", "_", "0x", "9223372036854775807"},
	"min.insync.replicas":                   {"-", "+", "0", "2", "2147483648"},
	"log.cleaner.io.max.bytes.per.second":   {"-", "0", "10", ".", "5", "e", "E-4", "E7", "d", "F", "0x1p3", "_", "Infinity", "inf"},
	"min.cleanable.dirty.ratio":             {"0", ".", "10", "1", "f"},
	"broker.rack":                           {"a", " b"},
	"ssl.key.password":                      {"secret", " "},
	"ssl.client.auth":                       {"required", "none", "NONE", ""},
	"cleanup.policy":                        {"compact", "delete", ",", ", "},
	"sasl.enabled.mechanisms":               {"PLAIN", "GSSAPI", ",", " , "},
	"leader.replication.throttled.replicas": {"0:1", "2:3", ",", ", "},
}

var valueKeys = slices.Sorted(maps.Keys(valueWords))

func (g generator) address() string {
	if g.IntN(2) == 0 {
		return g.pick("10", "010", "0010", "256") + ".0." + g.pick("0", "1", "00") + g.pick(".1", ".1", ".01", "", ".1.")
	}
	return g.pick("::1", "0:0:0:0:0:0:0:1", "[::1]", "::01", "::00001", "::1%1", "2001:db8::1", "2001:DB8:0:0:0:0:0:1", "2001:db8:0:0:0:0:0:1",
		"::ffff:10.0.0.1", "::10.0.0.1", "::", "1::2::3", "2001:db8:0:0:0:0:0:0:1")
}

func (g generator) cidr() string {
	return g.address() + "/" + g.pick("0", "8", "08", "008", "24", "32", "33", "+8", "-0", "-1", "128", "129", "", "8 ", "8,10.0.0.0/8")
}

// broker builds a broker with one listener and a protocol map.
func broker(listener, protocols string) (*config.Node, error) {
	return config.New([]config.Entry{
		{Key: "process.roles", Value: "broker"}, {Key: "node.id", Value: "1"}, {Key: "controller.quorum.voters", Value: "2@localhost:1"},
		{Key: "controller.listener.names", Value: "C"}, {Key: "inter.broker.listener.name", Value: "B"}, {Key: "advertised.listeners", Value: "B://b:2"},
		{Key: "listeners", Value: listener}, {Key: "listener.security.protocol.map", Value: protocols},
	})
}

var errRefused = errors.New("refused")

// operation makes inputs, and gives Ottla's result for them. Judge.java has Kafka's.
type operation struct {
	name   string
	input  func(generator) (text, other string)
	result func(text, other string) (string, error)
}

var operations = []operation{
	{"value", func(g generator) (string, string) {
		key := g.pick(valueKeys...)
		return g.some(valueWords[key]...), key
	}, func(text, key string) (string, error) {
		if d := config.Lookup(config.ScopeNode, key); d != nil {
			return d.Parse(text)
		}
		return config.Lookup(config.ScopeTopic, key).Parse(text)
	}},
	{"name", func(g generator) (string, string) {
		return g.some(append([]string{"i", "I", "ss", ".", "_"}, odd...)...), ""
	}, func(text, _ string) (string, error) {
		name := config.Upper("a" + text)
		return name + " " + config.ListenerKey(name, ""), nil
	}},
	{"listener", func(g generator) (string, string) {
		return g.spoil(g.pick("ext", "Ext.tls", "straße"), g.pick("x://", "x://", "x:/"), g.pick("", "host", "a_b", "::1", "[::1]", "[::1", "a b", "1.2.3.4"),
			g.pick(":9092", ":09092", ":+1", ":", "")), ""
	}, func(text, _ string) (string, error) {
		name, _, _ := strings.Cut(config.Trim(text), "://")
		n, err := broker(text+",B://b:2", "B:SSL,C:SSL,"+name+":SSL")
		if err != nil {
			return "", err
		}
		return fmt.Sprint(n.Listeners[0].Name, " ", n.Listeners[0].Host, " ", n.Listeners[0].Port), nil
	}},
	{"protocol", func(g generator) (string, string) {
		entry := func() string {
			return g.spoil(g.pick("SS", "ss", "ß", "I", "ı", "a:b"), g.pick(":", ":", " : ", ""), g.pick("SSL", "plaintext", "ſſl", "TLS"))
		}
		return "B:SSL,C:SSL," + entry() + g.pick(",", " , ", ",,") + entry() + g.pick("", ",", ", ,"), g.pick("SS", "I", "A:B")
	}, func(text, name string) (string, error) {
		n, err := broker("B://b:2", text)
		if err != nil {
			return "", err
		}
		if protocol := n.SecurityProtocol(name); protocol != "" {
			return protocol, nil
		}
		return "null", nil
	}},
	{"variable", func(g generator) (string, string) {
		return strings.ReplaceAll(g.some("a", "=", ":", "#", " ", `\\`, `\w`, `\n`, `\u00e9`, `\u00`, `\ud83d\ude00`, `\ `, "\\\n", "\\\r\n  ", "${a}"), "\x00", ""), ""
	}, func(text, _ string) (string, error) {
		e := config.FromEnvironment([]string{"KAFKA_KEY=" + text})[0]
		return e.Value, e.Err
	}},
	{"range", func(g generator) (string, string) { return g.cidr(), "" }, func(text, _ string) (string, error) {
		if _, ok := acl.ParseRange(text); !ok {
			return "", errRefused
		}
		return "", nil
	}},
	{"host", func(g generator) (string, string) {
		return g.pick(g.cidr(), g.address(), g.spoil(g.address())), g.pick("10.0.0.1", "10.0.1.1", "11.0.0.1", "::1", "2001:db8::1", "::ffff:10.0.0.1")
	}, func(host, client string) (string, error) {
		x, err := acl.NewIndex("", false)
		x.Add(acl.Binding{ResourceType: acl.ResourceTopic, ResourceName: "t", PatternType: acl.Literal, Principal: "User:a", Host: host, Operation: acl.Read, Permission: acl.Allow})
		return fmt.Sprint(x.Decide(acl.Action{Principal: "User:a", Address: client, Operation: acl.Read, ResourceType: acl.ResourceTopic, ResourceName: "t"}).Allowed), err
	}},
}

func TestTextIsReadAsKafkaReadsIt(t *testing.T) {
	g := generator{rand.New(rand.NewPCG(1, 2))}
	var inputs [][2]string
	var questions strings.Builder
	for _, op := range operations {
		for range casesPerOperation {
			text, other := op.input(g)
			inputs = append(inputs, [2]string{text, other})
			fmt.Fprintf(&questions, "%s %x %x\n", op.name, text, other)
		}
	}
	// With an empty hosts file, Java asks no name server about a malformed address.
	out := servertest.Run(t, questions.String(), "java", "-XX:TieredStopAtLevel=1", "-Djdk.net.hosts.file="+os.DevNull, "-cp", servertest.Libs(t)+"/*", "Judge.java")
	var results []string
	for line := range strings.Lines(out) {
		if result, ok := strings.CutPrefix(strings.TrimSpace(line), "result "); ok {
			results = append(results, result)
		}
	}
	if len(results) != len(inputs) {
		t.Fatalf("%d results for %d inputs:\n%.2000s", len(results), len(inputs), out)
	}
	for i, op := range operations {
		accepted, differences := 0, 0
		for j := i * casesPerOperation; j < (i+1)*casesPerOperation; j++ {
			want, _ := hex.DecodeString(results[j][1:])
			got, err := op.result(inputs[j][0], inputs[j][1])
			if err == nil {
				accepted++
			}
			if refused := results[j] == "!"; refused != (err != nil) || !refused && got != string(want) {
				if differences++; differences <= 8 {
					t.Errorf("%s %+q: Ottla %+q (%v), Kafka %+q (refused: %t)", op.name, inputs[j], got, err, want, refused)
				}
			}
		}
		if accepted < casesPerOperation/20 {
			t.Errorf("%s: only %d inputs are valid", op.name, accepted)
		}
		t.Logf("%s: %d valid, %d differences", op.name, accepted, differences)
	}
}

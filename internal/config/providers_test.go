package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestProviders(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"ok": "k=pässword\n", "ok2": "k=secret\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("TEST_VALUE", "${p:TEST_VALUE}!")
	const unchanged = ""
	for _, c := range []struct{ class, param, value, want, problem string }{
		{class: fileProvider, value: "<${p:DIR/ok:k}>", want: "<pässword>"},
		{class: fileProvider, value: "${p:DIR/ok:missing}${other:x}", want: unchanged},
		{class: fileProvider, value: "${p:DIR/missing:k}", problem: "no such file"},
		{class: fileProvider, value: "${p:DIR:k}", problem: "not a regular file"},
		{class: fileProvider, param: "allowed.paths=DIR/ok", value: "${p:DIR/ok:k}", want: "pässword"},
		{class: fileProvider, param: "allowed.paths=DIR/ok", value: "${p:DIR/ok2:k}${p:DIR/ok/../ok2:k}", want: unchanged},
		{class: directoryProvider, value: "${p:DIR:ok2}", want: "k=secret\n"},
		{class: directoryProvider, value: "${p:DIR/sub:../ok2}", want: unchanged},
		{class: envProvider, value: "${p:TEST_VALUE}", want: "${p:TEST_VALUE}!"},
		{class: envProvider, param: "allowlist.pattern=TEST", value: "${p:TEST_VALUE}", want: unchanged},
		{class: "com.example.Vault", value: "${p:secret:k}", problem: "com.example.Vault"},
		{class: "com.example.Vault", value: "x", want: unchanged},
	} {
		value := strings.ReplaceAll(c.value, "DIR", dir)
		param, allowed, _ := strings.Cut(strings.ReplaceAll(c.param, "DIR", dir), "=")
		out, problems := Resolve([]Entry{
			{Key: "key", Value: value}, {Key: "config.providers", Value: "p"},
			{Key: "config.providers.p.class", Value: c.class}, {Key: "config.providers.p.param." + param, Value: allowed},
		})
		if c.want == unchanged {
			c.want = value
		}
		if out[0].Value != c.want || (len(problems) > 0) != (c.problem != "") || c.problem != "" && !strings.Contains(problems[0].Error(), c.problem) {
			t.Errorf("%s: %q, %v; want %q, %q", c.value, out[0].Value, problems, c.want, c.problem)
		}
	}
}

// The metadata log keeps a value as the client wrote it. None may be mistaken for zero.
func TestStoredRetentionIsNeverZero(t *testing.T) {
	n, err := build(base())
	if err != nil {
		t.Fatal(err)
	}
	for stored, want := range map[string]int64{" -1 ": -1, "week": 604800000, "0": 604800000, "${file:x:y}": 604800000} {
		topic := Topic{Layers: Layers{Node: n, Cluster: map[string]string{"log.retention.ms": stored, "log.retention.hours": "1"}}}
		if got := topic.Long("retention.ms"); got != want {
			t.Errorf("log.retention.ms=%q gives %d, want %d", stored, got, want)
		}
	}
	if got := (Topic{Layers: Layers{Node: n}, Own: map[string]string{"retention.ms": " -1 "}}).Long("retention.ms"); got != -1 {
		t.Errorf("a topic's retention.ms with blanks gives %d", got)
	}
}

package config

import "testing"

func TestChecksOfChanges(t *testing.T) {
	node := func(file ...Entry) *Node {
		n, err := New(append(file, Entry{Key: "process.roles", Value: "broker"}, Entry{Key: "node.id", Value: "1"},
			Entry{Key: "controller.quorum.bootstrap.servers", Value: "a:1"}, Entry{Key: "controller.listener.names", Value: "C"}))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	usual, without := node(), node(Entry{Key: "log.cleaner.threads", Value: "0"})
	cordoned := node(Entry{Key: "cordoned.log.dirs", Value: "*", File: "server.properties", Line: 1})
	for _, c := range []struct {
		n          *Node
		key, value string
		want       string
	}{
		{usual, "background.threads", "20", ""},
		{usual, "background.threads", "21", "Dynamic thread count update validation failed for background.threads=21, value should not be greater than double the current value 10"},
		{usual, "background.threads", "4", "Dynamic thread count update validation failed for background.threads=4, value should be at least half the current value 10"},
		{usual, "log.cleaner.threads", "0", "Log cleaner threads should be at least 1"},
		{usual, "log.cleaner.threads", "3", "Log cleaner threads cannot be increased to more than double the current value 1"},
		{usual, "cordoned.log.dirs", "/tmp/kafka-logs", ""},
		{cordoned, "cordoned.log.dirs", "/nowhere", "requirement failed: All entries in cordoned.log.dirs must be present in log.dirs or log.dir. Missing entries : /nowhere"},
		{without, "message.max.bytes", "1000", ""},
	} {
		got := ""
		if err := c.n.CheckChange(Layers{Node: c.n, Broker: map[string]string{c.key: c.value}}.Effective()); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s=%s: %q, not %q", c.key, c.value, got, c.want)
		}
	}
}

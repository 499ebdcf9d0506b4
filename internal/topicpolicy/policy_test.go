package topicpolicy

import (
	"errors"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/kerr"
)

// expect checks that err is nil if text is empty, and otherwise a refusal with that text.
func expect(t *testing.T, what string, err error, text string) {
	t.Helper()
	isRefusal := errors.Is(err, kerr.PolicyViolation) && strings.Contains(err.Error(), text)
	if (text == "" && err != nil) || (text != "" && !isRefusal) {
		t.Errorf("%s: got %v, want %q", what, err, text)
	}
}

// change reads "KEY OLD NEW", where - stands for an inherited value.
func change(text string) Change {
	own := func(value string) *string {
		if value == "-" {
			return nil
		}
		return &value
	}
	f := strings.Fields(text)
	return Change{Key: f[0], Old: own(f[1]), New: own(f[2])}
}

func TestAPatternMatchesTheWholeName(t *testing.T) {
	p := New(map[string]string{config.ProtectedTopicsKey: `pay|payments|audit-.*?|\Qa.b`})
	for name, want := range map[string]bool{
		"pay": true, "payments": true, "audit-eu": true, "a.b": true,
		"payment": false, "payments-2": false, "old-payments": false, "Pay": false, "axb": false,
	} {
		if got := p.CheckDeleteTopic(name) != nil; got != want || (p.CheckDeleteRecords(name) != nil) != want {
			t.Errorf("%s is protected: %t, want %t", name, got, want)
		}
	}
}

func TestChangesOfAProtectedTopic(t *testing.T) {
	p := New(map[string]string{config.ProtectedTopicsKey: "orders", config.ExemptTopicsKey: ".*"})
	for text, want := range map[string]string{
		"retention.ms 1000 999":                        "retention.ms cannot change from 1000 to 999",
		"retention.ms 1000 1001":                       "",
		"retention.ms 1000 +01000":                     "",
		"retention.ms 1000 -1":                         "",
		"retention.ms 1000 -":                          "retention.ms=1000 cannot be removed",
		"retention.ms -1 9223372036854775807":          "cannot change",
		"retention.ms - 604800000":                     "cannot replace the default",
		"retention.ms - -1":                            "",
		"retention.bytes 5 -7":                         "",
		"retention.bytes -7 5":                         "cannot change",
		"retention.bytes 5 0":                          "cannot change",
		"cleanup.policy compact,delete delete,compact": "",
		"cleanup.policy compact compact,delete":        "cannot change",
		"cleanup.policy - compact":                     "cannot replace the default",
		"cleanup.policy compact -":                     "cannot be removed",
		"remote.storage.enable true TRUE":              "",
		"remote.storage.enable true false":             "cannot change",
		"remote.storage.enable - false":                "",
		"remote.storage.enable - true":                 "cannot replace the default",
		"local.retention.ms 1000 1":                    "",
		"message.format.version 2.8 -":                 "",

		"retention.ms 9223372036854775807 9223372036854775806": "cannot change",
	} {
		expect(t, text, p.CheckChange("orders", change(text)), want)
		expect(t, text, p.CheckChange("other", change(text)), "")
	}
}

func TestARangeJudgesOnlyANewValue(t *testing.T) {
	p := New(map[string]string{config.ExemptTopicsKey: "scratch", config.ConfigRangesKey: "retention.ms=10..,retention.bytes=..9223372036854775807," +
		"min.insync.replicas=2..3,min.cleanable.dirty.ratio=0.1..0.3,local.retention.ms=10..20"})
	for text, want := range map[string]string{
		"retention.ms - 9":                   "retention.ms=9 is outside the range 10.. of",
		"retention.ms - 10":                  "",
		"retention.ms - -1":                  "",
		"retention.ms 9 09":                  "",
		"retention.ms 9 -":                   "",
		"retention.ms 8 9":                   "outside",
		"retention.bytes - -1":               "retention.bytes=-1 (for ever) is outside",
		"min.insync.replicas - 3":            "",
		"min.insync.replicas - 4":            "outside",
		"min.cleanable.dirty.ratio - .30":    "",
		"min.cleanable.dirty.ratio - 0.31":   "outside",
		"min.cleanable.dirty.ratio - 0.0001": "outside",
		"local.retention.ms - -2":            "",
		"local.retention.ms - -1":            "outside",
	} {
		expect(t, text, p.CheckChange("orders", change(text)), want)
		expect(t, text, p.CheckChange("scratch", change(text)), "")
		expect(t, text, p.CheckChange("__consumer_offsets", change(text)), "")
	}
}

func TestRulesForNewTopicsAndPartitions(t *testing.T) {
	p := New(map[string]string{config.MinReplicasKey: "3", config.MaxPartitionsKey: "10", config.TopicNamesKey: "[a-z]+", config.ExemptTopicsKey: "tmp_.*"})
	for _, tc := range []struct {
		topic            Topic
		creation, growth string
	}{
		{Topic{"orders", 10, 3}, "", ""},
		{Topic{"orders", 11, 3}, "11 partitions are more than", "11 partitions are more than"},
		{Topic{"orders", 10, 2}, "replication factor 2 is below", "rebalance --replication-factor"},
		{Topic{"__orders", 10, 3}, "the name does not match", ""},
		{Topic{"tmp_1", 11, 1}, "", ""},
		{Topic{"__remote_log_metadata", 50, 1}, "", "remote.log.metadata.topic.num.partitions"},
		{Topic{"__consumer_offsets", 50, 1}, "", "offsets.topic.num.partitions"},
		{Topic{"__transaction_state", 50, 1}, "", "transaction.state.log.num.partitions"},
		{Topic{"__share_group_state", 50, 1}, "", "share.coordinator.state.topic.num.partitions"},
	} {
		expect(t, "creating "+tc.topic.Name, p.CheckCreation(tc.topic, nil), tc.creation)
		expect(t, "growing "+tc.topic.Name, p.CheckGrowth(tc.topic), tc.growth)
	}
}

func TestAnInvalidStoredValueTurnsOffOnlyItsOwnRule(t *testing.T) {
	stored := map[string]string{config.TopicNamesKey: "(", config.ConfigRangesKey: "x", config.MinReplicasKey: "many", config.MaxPartitionsKey: " 2 "}
	var cache Cache
	get := func() *Policy { return cache.Get(func(key string) string { return stored[key] }) }
	first := get()
	expect(t, "2 partitions", first.CheckCreation(Topic{"orders", 2, 1}, nil), "")
	expect(t, "3 partitions", first.CheckCreation(Topic{"orders", 3, 1}, nil), "max.partitions=2")
	if get() != first {
		t.Error("the cache has parsed the same settings again")
	}
	delete(stored, config.MaxPartitionsKey)
	expect(t, "without the rule", get().CheckCreation(Topic{"orders", 3, 1}, nil), "")
}

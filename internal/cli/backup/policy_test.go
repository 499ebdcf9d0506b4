package backup

import (
	"strings"
	"testing"
)

func TestARestoreChecksTheRulesBeforeItCopies(t *testing.T) {
	s := newSite(t)
	s.backUp()
	const set = "ottla configs --alter --broker-defaults" + atCluster + " --add-config ottla.topic."
	const selection = "--topics orders --rename orders=copy"
	restore := restoreLine + selection

	s.run(set+"policy.name.regex=orders", 0)
	s.run(restore, 1, "topic copy: the name does not match", "ottla.topic.policy.exempt.regex")
	s.run(set+"policy.name.regex=.*,ottla.topic.policy.config.ranges=[delete.retention.ms=..1000]", 0)
	s.run(restore, 1, "after the copy", "delete.retention.ms=86400000 is outside")
	if topics := s.run(topicsLine+"--list", 0); strings.Contains(topics, "copy") {
		t.Fatalf("a refused restore has created its topic:\n%s", topics)
	}

	// Both ranges exclude the unlimited values that the topic has during the copy.
	s.run(set+"protected.regex=copy,ottla.topic.policy.config.ranges=[delete.retention.ms=..86400000,retention.ms=..604800000]", 0)
	s.run(restore, 0, "will refuse ottla backup apply-retention", "Restored 1 topic")
	s.settle()
	applyRetention := strings.Replace(restore, "restore", "apply-retention", 1) + " --at 0s"
	s.run(applyRetention, 1, "ottla.topic.protected.regex protects it")
	s.run(set+"protected.regex=orders", 0)
	s.run(applyRetention, 0, "Set the retention of 1 topic")
}

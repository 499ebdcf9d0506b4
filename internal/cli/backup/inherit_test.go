package backup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/ottlatest"
)

func TestARestoredTopicSetsWhatItSetBefore(t *testing.T) {
	s := newSite(t, ottlatest.TopicWith("__connect_offsets", 1, map[string]string{"compression.type": "producer"}))
	const alter, selection = "ottla configs --alter --broker-defaults" + atCluster + " --add-config ", "--topics __connect_offsets"
	s.produce("__connect_offsets", "a=1")
	s.run("ottla backup run --once --store s3://backups/prod --topics .*"+atCluster, 0)
	s.run(topicsLine+"--delete --topic __connect_offsets", 0)
	s.run(alter+"message.max.bytes=2000000,ottla.topic.protected.regex=__connect_offsets", 0)
	s.run(restoreLine+selection, 0, "Restored 1 topic")
	s.run(alter+"ottla.topic.protected.regex=orders", 0)
	s.run(strings.Replace(restoreLine, "restore", "apply-retention", 1)+selection+" --at 0s", 0, "Set the retention of 1 topic")
	s.settle()
	s.expectRecords(s.cluster, "__connect_offsets", "0:a=1")
	out := s.run("ottla configs --describe --topic __connect_offsets"+atCluster, 0, "compression.type=producer", "max.message.bytes=1048588")
	if n := strings.Count(out, "sensitive="); n != 2 {
		t.Errorf("the topic has %d settings; want its own, and the one whose default has changed:\n%s", n, out)
	}
}

// The restore talks to the first broker. Without the override, the third would delete the records after an hour.
func TestAnOverrideStaysUnlessEveryBrokerHasTheDefault(t *testing.T) {
	s, third := newSiteOfThree(t)
	s.run("ottla configs --alter --broker-defaults --add-config log.retention.ms=-1"+atCluster, 0)
	s.run("ottla backup run --once --store s3://backups/prod"+atCluster, 0)
	s.run(fmt.Sprint("ottla configs --alter --add-config log.retention.ms=3600000 --broker ", third.ID(), atCluster), 0)
	s.run(restoreLine+"--rename orders=differs", 0, "Restored 1 topic")
	s.settle()
	out := s.run("ottla configs --describe --topic differs"+atCluster, 0, " retention.ms=-1")
	if n := strings.Count(out, "sensitive="); n != 1 {
		t.Errorf("the topic has %d settings; want only the one on which the brokers differ:\n%s", n, out)
	}

	third.Stop()
	s.settle()
	s.run(restoreLine+"--rename orders=unknown", 0, "Restored 1 topic", fmt.Sprintf("broker %d is down", third.ID()))
	s.settle()
	s.run("ottla configs --describe --topic unknown"+atCluster, 0, " retention.ms=-1", " max.message.bytes=")
}

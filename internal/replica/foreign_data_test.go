package replica

import (
	"os"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
)

func TestATieredTopicIsNotServed(t *testing.T) {
	w := newWorld(t)
	w.replay(brokerRecord(1))
	w.create("local", 1, 1)
	w.create("altered", 2, 1)
	w.replay(setting("altered", "remote.storage.enable", "true"))
	w.ConfigsChanged([]string{"altered"}, w.Image())
	w.replay(topicRecord("created", 3), setting("created", "remote.storage.enable", "TRUE"), partitionRecord(3, 1))
	for _, topic := range []string{"altered", "created"} {
		w.produce(topic, AcksLeader, time.Second, 1).check(t, kerr.KafkaStorageError, -1)
	}
	w.produce("local", AcksLeader, time.Second, 1).check(t, nil, 0)
	if w.logs.Log(TopicPartition{Topic: "created"}) != nil {
		t.Error("a log was created for a tiered topic")
	}
}

// Old messages have no leader epoch. The follower must keep them although they are above the high
// watermark, which waits for this follower.
func TestAFollowerKeepsMessagesOfOldFormats(t *testing.T) {
	segment, err := os.ReadFile("../storage/testdata/legacy/00000000000000000000.log")
	must(t, err)
	_, p := following(t)
	_, err = p.FetchPosition(0)
	must(t, err)
	must(t, p.AppendAsFollower(0, 0, answerOf(0, 0, segment[:750]))) // ends inside the wrapper of offsets 20 to 23
	if at, err := p.FetchPosition(0); err != nil || at.Offset != 20 {
		t.Errorf("position %+v, %v", at, err)
	}
}

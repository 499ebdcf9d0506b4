package controller

import (
	"testing"

	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
)

func TestOneMirrorWriteCreatesNoCollidingTopics(t *testing.T) {
	for other, collides := range map[string]bool{"a_b": true, "a-b": false} {
		change := &mirrorledger.Change{Topics: []mirrorledger.TopicChange{{Name: "a.b", ReplicationFactor: 1}, {Name: other, ReplicationFactor: 1}}}
		if err := checkCollisions(change); (err != nil) != collides {
			t.Errorf("a.b and %s: %v", other, err)
		}
	}
}

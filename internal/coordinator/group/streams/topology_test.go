package streams

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
)

// sizeChain returns the partition count of a chain's last topic. The ids descend, so that each round sizes one link.
func sizeChain(links int) (int32, error) {
	name := func(i int) string { return fmt.Sprintf("%03d", i) }
	chain := &topology{Subtopologies: []subtopology{
		{SubtopologyId: name(links), SourceTopics: []string{"in"}, RepartitionSinkTopics: []string{name(links - 1)}},
	}}
	for i := range links {
		s := subtopology{SubtopologyId: name(i), RepartitionSourceTopics: []internalTopic{{Name: name(i)}}}
		if i > 0 {
			s.RepartitionSinkTopics = []string{name(i - 1)}
		}
		chain.Subtopologies = append(chain.Subtopologies, s)
	}
	l := &layout{partitions: map[string]int32{"in": 3}}
	err := l.sizeRepartitionTopics(chain)
	return l.partitions[name(0)], err
}

func TestLimitOnAChainOfRepartitionTopics(t *testing.T) {
	if partitions, err := sizeChain(100); partitions != 3 || err != nil {
		t.Errorf("at the limit: %d partitions, and the error %v", partitions, err)
	}
	if _, err := sizeChain(101); !errors.Is(err, kerr.StreamsInvalidTopology) || !strings.Contains(err.Error(), "longer than 100") {
		t.Errorf("above the limit: %v", err)
	}
}

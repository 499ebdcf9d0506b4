package cluster

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/console"
)

// Leader implements console.Lab. It reads the newest metadata that any node has.
func (l *lab) Leader(topic string, partition int32) (int32, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	newest := image.Empty
	for _, n := range l.c.Nodes {
		if img := n.Image(); img.Provenance.Offset > newest.Provenance.Offset {
			newest = img
		}
	}
	t := newest.Topics.ByName(topic)
	if t == nil || t.Partition(partition) == nil {
		return 0, fmt.Errorf("no running node knows partition %d of topic %.249q", partition, topic)
	}
	if id := t.Partition(partition).Leader; l.isResponsive(id) {
		return id, nil
	}
	return 0, fmt.Errorf("partition %s-%d has %w", topic, partition, console.ErrNoLeader)
}

// ActiveController implements console.Lab.
func (l *lab) ActiveController() (int32, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.activeController()
}

// activeController needs mu.
func (l *lab) activeController() (int32, error) {
	if n := l.c.QuorumLeader(); n != nil && l.isResponsive(n.ID) {
		return n.ID, nil
	}
	return 0, fmt.Errorf("the quorum has %w", console.ErrNoLeader)
}

func (l *lab) isResponsive(id int32) bool {
	s := l.subjects[id]
	return s != nil && (s.state == running || s.state == diskFull)
}

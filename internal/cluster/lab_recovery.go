package cluster

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/image"
)

// CheckRecovered implements console.Lab. It asks every node, because one that was cut off still has
// the metadata from before its fault.
func (l *lab) CheckRecovered() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range l.c.Nodes {
		if state := l.subjects[n.ID].state; state != running {
			return fmt.Errorf("node %d is %s", n.ID, state)
		}
		if err := checkWhole(n.Image()); err != nil {
			return err
		}
	}
	_, err := l.activeController()
	return err
}

func checkWhole(img *image.Image) error {
	for b := range img.Cluster.Brokers() {
		if b.Fenced || b.InControlledShutdown {
			return fmt.Errorf("broker %d is fenced", b.ID)
		}
	}
	for t := range img.Topics.All() {
		for i, p := range t.Partitions {
			if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
				return fmt.Errorf("partition %s-%d has %d of %d replicas in sync", t.Name, i, len(p.ISR), len(p.Replicas))
			}
		}
	}
	return nil
}

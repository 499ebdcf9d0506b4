package replica

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/storage"
)

// Offline takes partitions out of service whose log directory has failed. They answer with KafkaStorageError until the node is
// started again, or their topic is made anew; who waits for something of them is answered (KIP-112). futures were being moved into the
// directory, and stay where they are.
func (m *Manager) Offline(partitions, futures []TopicPartition) {
	for _, tp := range slices.Concat(partitions, futures) {
		if p, err := m.Partition(tp); err == nil {
			m.endMove(p)
		}
	}
	var names []string
	for _, tp := range partitions {
		m.mu.RLock()
		p := m.byName[tp.Topic].partition(tp.Partition)
		m.mu.RUnlock()
		if p != nil {
			p.goOffline()
			names = append(names, tp.String())
		}
	}
	m.env.Logger().Warn(fmt.Sprintf("Broker %d stopped serving partitions %s because they are in a failed log directory", m.cfg.NodeID, strings.Join(names, ",")))
}

// refuseTiered takes the replicas of a topic offline that has become tiered. Their files stay as they are.
func (m *Manager) refuseTiered(partitions []*Partition) {
	for _, p := range partitions {
		if p != nil && p.Log() != nil {
			m.env.Logger().Error("The replica goes offline", "topic", p.Topic, "partition", p.Index, "error", storage.ErrTiered)
			m.endMove(p)
			p.goOffline()
		}
	}
}

func (p *Partition) goOffline() {
	p.mu.Lock()
	p.log, p.leader = nil, false
	p.progress.Lock()
	p.followers, p.asked = nil, nil
	p.progress.Unlock()
	p.mu.Unlock()
	p.wake()
}

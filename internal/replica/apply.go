package replica

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Apply makes the local partitions what the new image says: leader, follower, or gone. Deletes come first, a
// topic of the same name may be new. The cost is that of the change. Calls come one after the other. What a Close interrupts, the next life
// will see.
func (m *Manager) Apply(d *image.Delta, img *image.Image) {
	m.applying.Lock()
	defer m.applying.Unlock()
	if m.closed.Load() {
		return
	}
	m.img.Store(img)
	m.throttles.configure(img, m.cfg.NodeID)
	changes := d.Topics().LocalChanges(m.cfg.NodeID)
	for _, c := range changes.Deletes {
		if !m.closed.Load() {
			m.remove(c)
		}
	}
	m.becomeAll(img, changes.Leaders)
	m.becomeAll(img, changes.Followers)
	m.closeIdleFetchers()
	if len(d.Brokers()) > 0 {
		for _, p := range m.All() {
			p.advanceAndWake() // it may have waited for a follower that is fenced now
			m.purgatory.notify(&p.deletes)
		}
	}
}

// ConfigsChanged names topics whose effective settings may have changed.
func (m *Manager) ConfigsChanged(topics []string, img *image.Image) {
	m.throttles.configure(img, m.cfg.NodeID)
	for _, name := range topics {
		m.mu.RLock()
		t := m.byName[name]
		var ps []*Partition
		if t != nil {
			ps = t.partitions
		}
		m.mu.RUnlock()
		if t == nil {
			continue
		}
		settings := m.cfg.Settings(img, name)
		m.logs.Configure(name, settings)
		if storage.TierUnavailable(settings) {
			m.refuseTiered(ps)
		}
		for _, p := range ps {
			if p != nil {
				p.configure(settings)
				p.wake()
			}
		}
	}
}

// configure takes what the partition itself needs of its topic's settings. The high watermark may have waited for
// a smaller min.insync.replicas.
func (p *Partition) configure(settings config.Topic) {
	p.takeSettings(settings)
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.leader {
		p.advance()
	}
}

func (p *Partition) takeSettings(settings config.Topic) {
	p.minISR.Store(int32(settings.Int("min.insync.replicas")))
	p.throttledFrom.Store(isThrottled(settings, "leader.replication.throttled.replicas", p.Index, p.m.cfg.NodeID))
	p.throttledTo.Store(isThrottled(settings, "follower.replication.throttled.replicas", p.Index, p.m.cfg.NodeID))
}

// madeAtOnce is how many partitions are made before the first of them are there for clients, and before an end is noticed.
const madeAtOnce = 64

// becomeAll makes partitions leaders or followers, and first of all makes them.
func (m *Manager) becomeAll(img *image.Image, changes []image.LocalPartition) {
	for some := range slices.Chunk(changes, madeAtOnce) {
		logs := m.openNew(img, some)
		for _, c := range some {
			if m.closed.Load() {
				return
			}
			m.become(img, c, logs)
		}
	}
}

// openNew opens the logs of those partitions that are not known yet.
func (m *Manager) openNew(img *image.Image, changes []image.LocalPartition) map[TopicPartition]Log {
	var wanted []logdir.OpenRequest
	m.mu.RLock()
	for _, c := range changes {
		if m.byName[c.Topic.Name].partition(c.ID) == nil { // one that is there and has no log is offline, and stays so
			wanted = append(wanted, logdir.OpenRequest{
				TopicPartition: TopicPartition{Topic: c.Topic.Name, Partition: c.ID}, TopicID: c.Topic.ID, Directory: c.Partition.Directory(m.cfg.NodeID),
			})
		}
	}
	m.mu.RUnlock()
	if len(wanted) == 0 || m.closed.Load() {
		return nil
	}
	for i := range wanted {
		wanted[i].Settings = m.cfg.Settings(img, wanted[i].Topic)
	}
	logs := map[TopicPartition]Log{}
	for i, o := range m.logs.OpenAll(wanted) {
		if o.Err == nil {
			logs[wanted[i].TopicPartition] = o.Log
		} else if !m.closed.Load() { // the partition is known and offline: it answers with KafkaStorageError
			m.env.Logger().Error("log not opened", "topic", wanted[i].Topic, "partition", wanted[i].Partition, "error", o.Err)
		}
	}
	return logs
}

// become makes a partition leader or follower. logs are those of partitions that are new.
func (m *Manager) become(img *image.Image, c image.LocalPartition, logs map[TopicPartition]Log) {
	s := State{
		Replicas: c.Partition.Replicas, ISR: c.Partition.ISR, Adding: c.Partition.AddingReplicas, Removing: c.Partition.RemovingReplicas,
		Leader: c.Partition.Leader, LeaderEpoch: c.Partition.LeaderEpoch, PartitionEpoch: c.Partition.PartitionEpoch,
		Directory: c.Partition.Directory(m.cfg.NodeID),
	}
	m.mu.RLock()
	p := m.byName[c.Topic.Name].partition(c.ID)
	m.mu.RUnlock()
	var log Log
	if p == nil {
		p = &Partition{m: m, Topic: c.Topic.Name, ID: c.Topic.ID, Index: c.ID, traffic: m.trafficOf(c.Topic.Name)}
		p.state.PartitionEpoch, p.state.LeaderEpoch, p.state.Leader = -1, -1, NoLeader
		p.takeSettings(m.cfg.Settings(img, p.Topic))
		log = logs[p.Name()]
	}
	newEpoch, err := p.become(s, log)
	if err != nil {
		m.env.Logger().Error("leader epoch not started", "topic", p.Topic, "partition", p.Index, "error", err)
	}
	m.put(p)
	if _, there := m.logs.DirectoryOf(p.Name()); log != nil && !there {
		p.goOffline() // its directory failed before the partition could be found
		log = nil
	}
	if log != nil {
		if future := m.logs.Future(p.Name()); future != nil { // the last life did not finish the move
			m.beginMove(p, future)
		}
	}
	m.checkDirectory(img, p, s.Directory)
	if newEpoch {
		m.env.Logger().Debug("new leader epoch", "topic", p.Topic, "partition", p.Index, "leader", s.Leader,
			"leaderEpoch", s.LeaderEpoch, "partitionEpoch", s.PartitionEpoch)
	}
	m.assign(p, s)
	p.wake()
}

// checkDirectory compares where a replica is with what the metadata says, and has the controller told (KIP-858).
func (m *Manager) checkDirectory(img *image.Image, p *Partition, said uuid.UUID) {
	if m.cfg.Assign == nil || p.promised.Load() || p.Log() == nil || !img.Features.MetadataVersion().DirectoryAssignment() {
		return
	}
	if dir, ok := m.logs.DirectoryOf(p.Name()); ok && dir != said && (said.Reserved() || said != m.logs.FutureDirectory(p.Name())) {
		m.cfg.Assign(p.ID, p.Index, dir, nil)
	}
}

// put makes a partition findable.
func (m *Manager) put(p *Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.byName[p.Topic]
	if t.partition(p.Index) == p {
		return
	}
	next := &topic{name: p.Topic, id: p.ID}
	if t != nil {
		next.partitions = t.partitions
	}
	if grow := int(p.Index) + 1 - len(next.partitions); grow > 0 {
		// Room for those to come; what others see of the old array is not written to.
		next.partitions = slices.Grow(next.partitions, grow)[:p.Index+1]
	} else {
		next.partitions = slices.Clone(next.partitions)
	}
	next.partitions[p.Index] = p
	m.byName[p.Topic], m.byID[p.ID] = next, next
}

// remove deletes the local replica of a partition, with its log.
func (m *Manager) remove(c image.LocalPartition) {
	m.mu.Lock()
	t := m.byName[c.Topic.Name]
	p := t.partition(c.ID)
	if p == nil || p.ID != c.Topic.ID {
		m.mu.Unlock()
		return
	}
	next := &topic{name: t.name, id: t.id, partitions: slices.Clone(t.partitions)}
	next.partitions[c.ID] = nil
	if slices.ContainsFunc(next.partitions, func(p *Partition) bool { return p != nil }) {
		m.byName[t.name], m.byID[t.id] = next, next
	} else {
		delete(m.byName, t.name)
		delete(m.byID, t.id)
	}
	m.mu.Unlock()
	m.unassign(p)
	p.stop()
	if err := m.logs.Delete(p.Name()); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		m.env.Logger().Error("log not deleted", "topic", p.Topic, "partition", p.Index, "error", err)
	}
}

package replica

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/throttle"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Apply creates and deletes local replicas and makes them leaders or followers, as the new image
// says. Its cost is proportional to the delta. Deletions come first, because the same delta may
// create a new topic with the same name. If Close interrupts it, the next start does the rest.
func (m *Manager) Apply(d *image.Delta, img *image.Image) {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	if m.closed.Load() {
		return
	}
	m.img.Store(img)
	m.throttles.configure(img, m.cfg.NodeID)
	changes := d.Topics().LocalChanges(m.cfg.NodeID)
	var summary changeSummary
	for _, c := range changes.Deletes {
		if !m.closed.Load() && m.remove(c) {
			summary.addDeleted(c, img)
		}
	}
	m.applyPartitions(d, img, changes.Leaders, &summary)
	m.applyPartitions(d, img, changes.Followers, &summary)
	summary.log(m.env.Logger())
	m.logs.LogSummaries()
	m.peers.Fetchers.CloseIdle()
	if len(d.Brokers()) > 0 {
		for _, p := range m.All() {
			p.advanceAndWake() // the high watermark may have waited for a follower that is now fenced
			m.purgatory.Notify(&p.deletes)
		}
	}
}

// ConfigsChanged reloads the configs of the given topics.
func (m *Manager) ConfigsChanged(topics []string, img *image.Image) {
	m.throttles.configure(img, m.cfg.NodeID)
	for _, name := range topics {
		m.mu.RLock()
		t := m.byName[name]
		var partitions []*Partition
		if t != nil {
			partitions = t.partitions
		}
		m.mu.RUnlock()
		if t == nil {
			continue
		}
		settings := m.cfg.Settings(img, name)
		m.logs.Configure(name, settings)
		if storage.TierUnavailable(settings) {
			m.offlineTiered(partitions)
		}
		for _, p := range partitions {
			if p != nil {
				p.configure(settings)
				p.wake()
			}
		}
	}
}

// configure applies the topic's configs. A lower min.insync.replicas may unblock the high
// watermark.
func (p *Partition) configure(settings config.Topic) {
	p.loadSettings(settings)
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.isLeader {
		p.advanceHighWatermark()
	}
}

func (p *Partition) loadSettings(settings config.Topic) {
	p.minISR.Store(int32(settings.Int("min.insync.replicas")))
	broker := p.m.cfg.NodeID
	p.leaderThrottled.Store(throttle.Includes(settings.List("leader.replication.throttled.replicas"), p.Index, broker))
	p.followerThrottled.Store(throttle.Includes(settings.List("follower.replication.throttled.replicas"), p.Index, broker))
}

// openBatchSize is the number of logs opened together. It bounds how long the first new partition
// waits to serve clients, and how long Close waits.
const openBatchSize = 64

// applyPartitions makes replicas leaders or followers, creating them if needed.
func (m *Manager) applyPartitions(d *image.Delta, img *image.Image, changes []image.LocalPartition, summary *changeSummary) {
	for batch := range slices.Chunk(changes, openBatchSize) {
		logs := m.openNew(img, batch, summary)
		for _, c := range batch {
			if m.closed.Load() {
				return
			}
			p := m.applyPartition(img, c, logs)
			summary.addApplied(p, c, d.Base())
		}
	}
}

// openNew opens or creates the logs of the partitions that have no Partition yet.
func (m *Manager) openNew(img *image.Image, changes []image.LocalPartition, summary *changeSummary) map[TopicPartition]Log {
	var wanted []logdir.OpenRequest
	m.mu.RLock()
	for _, c := range changes {
		if m.byName[c.Topic.Name].partition(c.ID) == nil { // an existing Partition without a log stays offline
			wanted = append(wanted, logdir.OpenRequest{
				TopicPartition: TopicPartition{Topic: c.Topic.Name, Partition: c.ID},
				TopicID:        c.Topic.ID, Directory: c.Partition.Directory(m.cfg.NodeID),
			})
		}
	}
	m.mu.RUnlock()
	if len(wanted) == 0 || m.closed.Load() {
		return nil
	}
	existing := make([]Log, len(wanted))
	for i := range wanted {
		wanted[i].Settings = m.cfg.Settings(img, wanted[i].Topic)
		existing[i] = m.logs.Log(wanted[i].TopicPartition)
	}
	logs := map[TopicPartition]Log{}
	for i, o := range m.logs.OpenAll(wanted) {
		if o.Err == nil {
			logs[wanted[i].TopicPartition] = o.Log
			if o.Log != existing[i] {
				summary.created = append(summary.created, wanted[i].TopicPartition)
			}
		} else if !m.closed.Load() { // the replica is offline, and its requests fail with KAFKA_STORAGE_ERROR
			summary.addUnopened(wanted[i].TopicPartition, o.Err)
			m.logOpenFailure(wanted[i].TopicPartition, o.Err)
		}
	}
	return logs
}

// applyPartition makes one replica leader or follower. logs holds the logs of the new replicas.
func (m *Manager) applyPartition(img *image.Image, c image.LocalPartition, logs map[TopicPartition]Log) *Partition {
	s := State{
		Replicas: c.Partition.Replicas, ISR: c.Partition.ISR,
		Adding: c.Partition.AddingReplicas, Removing: c.Partition.RemovingReplicas,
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
		p.loadSettings(m.cfg.Settings(img, p.Topic))
		log = logs[p.Name()]
	}
	newEpoch, err := p.applyState(s, log)
	if err != nil {
		m.env.Logger().Error("Cannot record a new leader epoch; check the disk",
			"topic", p.Topic, "partition", p.Index, "error", err)
	}
	m.register(p)
	if _, online := m.logs.DirectoryOf(p.Name()); log != nil && !online {
		p.goOffline() // the directory failed before Offline could find this Partition
		log = nil
	}
	if log != nil {
		if future := m.logs.Future(p.Name()); future != nil { // the previous run did not finish this move
			m.beginMove(p, future)
		}
	}
	m.checkDirectory(img, p, s.Directory)
	p.logState(s, newEpoch)
	m.updateFetcher(p, s)
	p.wake()
	return p
}

// checkDirectory reports a replica's directory to the controller if the metadata has another one
// (KIP-858).
func (m *Manager) checkDirectory(img *image.Image, p *Partition, assigned uuid.UUID) {
	if m.cfg.Assign == nil || p.futureDirReported.Load() || p.Log() == nil ||
		!img.Features.MetadataVersion().DirectoryAssignment() {
		return
	}
	dir, ok := m.logs.DirectoryOf(p.Name())
	if ok && dir != assigned && (assigned.Reserved() || assigned != m.logs.FutureDirectory(p.Name())) {
		m.cfg.Assign(p.ID, p.Index, dir, nil)
	}
}

// register makes a partition visible to lookups.
func (m *Manager) register(p *Partition) {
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
		// Growing in place is safe: readers of the old slice never look past its length.
		next.partitions = slices.Grow(next.partitions, grow)[:p.Index+1]
	} else {
		next.partitions = slices.Clone(next.partitions)
	}
	next.partitions[p.Index] = p
	m.byName[p.Topic], m.byID[p.ID] = next, next
}

// remove deletes a local replica and its log, and reports whether there was one.
func (m *Manager) remove(c image.LocalPartition) bool {
	m.mu.Lock()
	t := m.byName[c.Topic.Name]
	p := t.partition(c.ID)
	if p == nil || p.ID != c.Topic.ID {
		m.mu.Unlock()
		return false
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
	m.peers.Fetchers.Unfollow(p)
	p.stop()
	if err := m.logs.Delete(p.Name()); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		m.env.Logger().Error("Cannot delete a replica's log; check the disk",
			"topic", p.Topic, "partition", p.Index, "error", err)
	}
	p.logDeleted()
	return true
}

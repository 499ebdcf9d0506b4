package report

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	// maxLogsPerReport bounds a request to about 150 kB, or 1 MB if all logs have maxEpochsPerLog.
	maxLogsPerReport = 2000
	// maxEpochsPerLog bounds the leader epochs of a log. More than two are rare above the high watermark.
	maxEpochsPerLog = 32
)

// leaderlessLogs holds this broker's logs of partitions without a leader, and which of them the active
// controller has yet to receive.
type leaderlessLogs struct {
	all    map[protocol.PartitionID]protocol.ReportedLog
	unsent []protocol.PartitionID // may repeat a partition, or name one that has a leader again
	// The logs that are not in unsent were sent to this quorum leader, with this broker epoch.
	sentTo          raft.LeaderAndEpoch
	sentBrokerEpoch int64
}

// takeUnsent returns the next logs to send. A new active controller or a new registration needs all
// of them again.
func (l *leaderlessLogs) takeUnsent(leader raft.LeaderAndEpoch, brokerEpoch int64) (logs []protocol.ReportedLog) {
	if leader != l.sentTo || brokerEpoch != l.sentBrokerEpoch {
		l.sentTo, l.sentBrokerEpoch = leader, brokerEpoch
		l.unsent = slices.SortedFunc(maps.Keys(l.all), comparePartitions)
	}
	for ; len(l.unsent) > 0 && len(logs) < maxLogsPerReport; l.unsent = l.unsent[1:] {
		if log, ok := l.all[l.unsent[0]]; ok {
			logs = append(logs, log)
		}
	}
	return logs
}

func (l *leaderlessLogs) markUnsent(logs []protocol.ReportedLog) {
	for _, log := range logs {
		l.unsent = append(l.unsent, log.PartitionID)
	}
}

func comparePartitions(a, b protocol.PartitionID) int {
	return cmp.Or(a.TopicID.Compare(b.TopicID), cmp.Compare(a.Partition, b.Partition))
}

// Publisher returns the publisher that finds the logs to report, and starts the health checks. It must
// see each image after the replicas have applied it, because only then have their fetchers stopped
// appending.
func (r *Reporter) Publisher() image.Publisher {
	return &publisher{r: r, reported: map[protocol.PartitionID]bool{}, replaced: map[protocol.PartitionID]bool{}}
}

// publisher runs on the metadata loader's queue.
type publisher struct {
	r             *Reporter
	initialized   bool
	watchesHealth bool
	reported      map[protocol.PartitionID]bool
	// replaced holds the replicas that were assigned to another log directory than this broker's when
	// it started, until they are back in the ISR. A restart forgets them. The controller still knows
	// an emptied log then, because it has no leader epoch, and has never been in sync.
	replaced map[protocol.PartitionID]bool
}

func (*publisher) Name() string { return "reports" }

func (p *publisher) OnControllerChange(raft.LeaderAndEpoch) {
	if len(p.reported) > 0 {
		p.r.queue.Post("controller change", p.r.sendLogs)
	}
}

func (p *publisher) OnMetadataUpdate(d *image.Delta, img *image.Image, _ image.Manifest) {
	if p.r.ReportHealth && !p.watchesHealth && hasOtherNodes(img, p.r.NodeID, p.r.Quorum.Voters()) {
		p.watchesHealth = true
		p.r.queue.Post("watch health", p.r.checkHealth)
	}
	if !p.r.ReportLogs {
		return
	}
	var added []protocol.ReportedLog
	var removed []protocol.PartitionID
	remove := func(id protocol.PartitionID) {
		if p.reported[id] {
			delete(p.reported, id)
			removed = append(removed, id)
		}
	}
	for _, t := range d.Topics().Deleted() {
		for i := range t.Partitions {
			remove(protocol.PartitionID{TopicID: t.ID, Partition: int32(i)})
		}
	}
	for _, t := range d.Topics().Changed() {
		for _, i := range t.Partitions() {
			id := protocol.PartitionID{TopicID: t.New.ID, Partition: i}
			if log, ok := p.logToReport(id, t.New.Partitions[i]); ok {
				p.reported[id] = true
				added = append(added, log)
			} else {
				remove(id)
			}
		}
	}
	p.initialized = true
	mayHaveNewEpoch := len(p.reported) > 0 && slices.Contains(d.Brokers(), p.r.NodeID)
	if len(added)+len(removed) > 0 || mayHaveNewEpoch {
		p.r.queue.Post("leaderless logs", func() { p.r.updateLogs(added, removed) })
	}
}

// logToReport describes the local log of a partition that may need a comparison of its replicas. A
// member of the ISR or ELR is elected without one.
func (p *publisher) logToReport(id protocol.PartitionID, state *image.Partition) (protocol.ReportedLog, bool) {
	self := p.r.NodeID
	if !state.HasReplica(self) {
		return protocol.ReportedLog{}, false
	}
	inISR := slices.Contains(state.ISR, self)
	if dir := state.Directory(self); !p.initialized {
		if dir == uuid.DirLost || !dir.Reserved() && !slices.Contains(p.r.LogDirs, dir) {
			p.replaced[id] = true
		}
	} else if inISR && state.HasLeader() {
		delete(p.replaced, id)
		p.noteInSync(id)
	}
	if state.HasLeader() || len(state.Replicas) == 1 || inISR || slices.Contains(state.ELR, self) {
		return protocol.ReportedLog{}, false
	}
	partition, err := p.r.Replicas.PartitionByID(id.TopicID, id.Partition)
	if err != nil {
		return protocol.ReportedLog{}, false
	}
	log := partition.Log()
	if _, epoch := partition.Leadership(); log == nil || epoch != state.LeaderEpoch {
		return protocol.ReportedLog{}, false
	}
	reported := describeLog(log)
	reported.PartitionID, reported.LeaderEpoch, reported.Replaced = id, state.LeaderEpoch, p.replaced[id]
	return reported, true
}

// noteInSync lets an empty log show later that it is not that of an emptied disk.
func (p *publisher) noteInSync(id protocol.PartitionID) {
	partition, err := p.r.Replicas.PartitionByID(id.TopicID, id.Partition)
	if err != nil {
		return
	}
	if log := partition.Log(); log != nil {
		_ = log.NoteInSync() // on an error, the log takes its directory offline
	}
}

// describeLog returns the offsets and leader epochs of a log.
func describeLog(log replica.Log) protocol.ReportedLog {
	extent := log.Extent()
	l := protocol.ReportedLog{StartOffset: extent.Start, EndOffset: extent.End, HighWatermark: log.HighWatermark()}
	l.WasInSyncWhileEmpty = log.WasInSyncWhileEmpty()
	l.IsStartConfirmed = log.IsStartConfirmed()
	for _, e := range extent.Epochs[max(len(extent.Epochs)-maxEpochsPerLog, 0):] {
		if e.Start < l.HighWatermark {
			l.Epochs = l.Epochs[:0]
		}
		l.Epochs = append(l.Epochs, protocol.ReportedEpoch(e))
	}
	return l
}

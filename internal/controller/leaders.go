package controller

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/registration"
	"github.com/ottla-io/ottla/internal/uuid"
)

// none stands for "no broker" in brokerEvent.
const none int32 = -1

// brokerEvent says what happened to brokers that partitions have to be worked out for. The registrations still show
// the state before it.
type brokerEvent struct {
	context string // for the log
	removed int32  // leaves ISRs and may not lead
	added   int32  // may lead although it is fenced still
	unclean int32  // went down without saying so: leaves ISRs and ELRs, may not lead
}

func event(context string) brokerEvent { return brokerEvent{context, none, none, none} }

// brokerFenced: the partitions change first, the registration last.
func (m *replication) brokerFenced(id int32) []step {
	e := event("handleBrokerFenced")
	e.removed = id
	return []step{m.walk(e, inISR(id)), one(func() metadata.Versioned {
		return m.registrationChange(id, func(r *metadata.BrokerRegistrationChangeRecord) { r.Fenced = 1 })
	})}
}

func (m *replication) brokerUnregistered(id int32, epoch int64) *steps {
	e := event("handleBrokerUnregistered")
	e.removed = id
	return m.cluster.about(id, true, m.walk(e, inISROrELR(id)), one(func() metadata.Versioned {
		rec := metadata.NewUnregisterBrokerRecord()
		rec.BrokerId, rec.BrokerEpoch = id, epoch
		return metadata.Versioned{Record: rec}
	}))
}

// brokerUnfenced: the registration first, then partitions without leader that the broker may lead.
func (m *replication) brokerUnfenced(id int32) []step {
	e := event("handleBrokerUnfenced")
	e.added = id
	work := []step{one(func() metadata.Versioned {
		return m.registrationChange(id, func(r *metadata.BrokerRegistrationChangeRecord) { r.Fenced = -1 })
	})}
	if m.leaderless.Get() > 0 {
		work = append(work, m.walk(e, func(p *partition) bool { return !p.HasLeader() }))
	}
	return work
}

func (m *replication) brokerInControlledShutdown(id int32) []step {
	var work []step
	if b := m.cluster.broker(id); b != nil && !b.inControlledShutdown {
		work = append(work, one(func() metadata.Versioned {
			return m.registrationChange(id, func(r *metadata.BrokerRegistrationChangeRecord) { r.InControlledShutdown = 1 })
		}))
	}
	e := event(fmt.Sprintf("enterControlledShutdown[%d]", id))
	e.removed = id
	return append(work, m.walk(e, inISR(id)))
}

// brokerShutdown cleans up behind the last incarnation of a broker that registers anew. If it did not stop cleanly it
// may have lost the tail of its logs, so it is neither in sync nor eligible.
func (m *replication) brokerShutdown(id int32, clean bool) step {
	if !m.features.elrEnabled() || clean {
		e := event("handleBrokerShutdown")
		e.removed = id
		return m.walk(e, inISR(id))
	}
	e := event("handleBrokerUncleanShutdown")
	e.unclean = id
	return m.walk(e, inISROrELR(id))
}

// directoriesOffline takes partitions away from directories that failed.
func (m *replication) directoriesOffline(id int32, offline []uuid.UUID) []step {
	var lost, left []uuid.UUID
	for _, dir := range m.cluster.broker(id).dirs {
		if slices.Contains(offline, dir) {
			lost = append(lost, dir)
			m.cluster.failing[dir] = true
		} else {
			left = append(left, dir)
		}
	}
	if len(lost) == 0 {
		return nil
	}
	e := event(fmt.Sprintf("handleDirectoriesOffline[%d:%s]", id, registration.ListText(lost)))
	e.removed = id
	return []step{m.walk(e, inDirs(id, lost)), one(func() metadata.Versioned {
		for _, dir := range lost {
			delete(m.cluster.failing, dir)
		}
		m.log.Warn(fmt.Sprintf("Directories %s in broker %d marked offline, remaining directories: %s", registration.ListText(lost), id, registration.ListText(left)))
		return m.registrationChange(id, func(r *metadata.BrokerRegistrationChangeRecord) { r.LogDirs = left })
	})}
}

// directoriesCordoned notes which directories take no new partitions. nil: the broker did not say.
func (m *replication) directoriesCordoned(id int32, cordoned []uuid.UUID) []step {
	if cordoned == nil || !m.cluster.broker(id).cordonChanged(cordoned) {
		return nil
	}
	return []step{one(func() metadata.Versioned {
		return m.registrationChange(id, func(r *metadata.BrokerRegistrationChangeRecord) { r.CordonedLogDirs = cordoned })
	})}
}

// registrationChange is a record with just one thing changed, which decides its version.
func (m *replication) registrationChange(id int32, set func(r *metadata.BrokerRegistrationChangeRecord)) metadata.Versioned {
	rec := metadata.NewBrokerRegistrationChangeRecord()
	rec.BrokerId, rec.BrokerEpoch = id, m.cluster.broker(id).epoch
	set(rec)
	return m.features.version().Versioned(rec)
}

// isNeedless reports whether a partition has what an election would give it.
func (e election) isNeedless(p *partition) bool {
	return e == electPreferred && p.HasPreferredLeader() || e == electUnclean && p.HasLeader()
}

// electLeader elects one partition's leader for somebody who asked.
func (m *replication) electLeader(name string, id int32, e election) (metadata.Versioned, error) {
	t := m.topicByName(name)
	if t == nil {
		return metadata.Versioned{}, fail(kerr.UnknownTopicOrPartition, "No such topic as "+name)
	}
	p, ok := t.partitions.Get(id)
	if !ok {
		return metadata.Versioned{}, fail(kerr.UnknownTopicOrPartition, fmt.Sprintf("No such partition as %s-%d", name, id))
	}
	if e.isNeedless(p) {
		return metadata.Versioned{}, fail(kerr.ElectionNotNeeded, "Leader election not needed for topic partition.")
	}
	c := m.newChange(p, t, id)
	c.elect = e
	v, ok := c.record()
	switch {
	case ok:
		return v, nil
	case e == electPreferred:
		return metadata.Versioned{}, fail(kerr.PreferredLeaderNotAvailable, "The preferred leader was not available.")
	}
	return metadata.Versioned{}, fail(kerr.EligibleLeadersNotAvailable, "Eligible topic partition leaders are not available.")
}

// electLeaders answers a whole request. Null partitions mean all; of those, the ones that need nothing are left out.
func (m *replication) electLeaders(req *protocol.ElectLeadersRequest) (Result[*protocol.ElectLeadersResponse], error) {
	resp := protocol.NewElectLeadersResponse()
	res := Result[*protocol.ElectLeadersResponse]{Response: resp}
	e := electPreferred
	switch req.ElectionType {
	case 0:
	case 1:
		e = electUnclean
	default:
		return res, fail(kerr.InvalidRequest, fmt.Sprintf("Unknown election type %d", req.ElectionType))
	}
	run := func(name string, ids []int32) error {
		r := protocol.ElectLeadersResponseReplicaElectionResult{Topic: name}
		for _, id := range ids {
			v, err := m.electLeader(name, id, e)
			if err == nil {
				if res.Records = append(res.Records, v); len(res.Records) > maxRecordsPerUserOp {
					return errTooManyRecords
				}
			}
			one := protocol.ElectLeadersResponsePartitionResult{PartitionId: id}
			one.ErrorCode, one.ErrorMessage = codeAndMessage(err)
			r.PartitionResult = append(r.PartitionResult, one)
		}
		resp.ReplicaElectionResults = append(resp.ReplicaElectionResults, r)
		return nil
	}
	if req.TopicPartitions != nil {
		for _, t := range req.TopicPartitions {
			if err := run(t.Topic, t.Partitions); err != nil {
				return res, err
			}
		}
		return res, nil
	}
	for name := range m.byName.All() {
		t := m.topicByName(name)
		var ids []int32
		for id, p := range t.partitions.All() {
			if !e.isNeedless(p) {
				ids = append(ids, id)
			}
		}
		if err := run(name, ids); err != nil {
			return res, err
		}
	}
	return res, nil
}

// balanceLeaders gives leadership back to preferred replicas that can have it.
func (m *replication) balanceLeaders() step {
	if m.imbalanced.Get() == 0 {
		return idle
	}
	imbalanced := func(p *partition) bool { return !p.HasPreferredLeader() }
	return m.each("electPreferred", imbalanced, func(t *topic) func(int32, *partition) (metadata.Versioned, bool) {
		minISR := m.effectiveMinISR(t)
		return func(id int32, p *partition) (metadata.Versioned, bool) {
			c := m.newChangeWith(p, t, id, minISR)
			c.elect = electPreferred
			return c.record()
		}
	})
}

// idle is a step that does nothing.
func idle(*[]metadata.Versioned) bool { return true }

// electUncleanly finds leaders for partitions whose topics allow them to be behind.
func (m *replication) electUncleanly() step {
	if m.leaderless.Get() == 0 {
		return idle
	}
	leaderless := func(p *partition) bool { return !p.HasLeader() }
	return m.each("electUnclean", leaderless, func(t *topic) func(int32, *partition) (metadata.Versioned, bool) {
		if !m.configs.uncleanElection(t.name) {
			return nil
		}
		return func(id int32, p *partition) (metadata.Versioned, bool) {
			where := fmt.Sprintf("offline partition %s-%d. (isr: %s, replicaSet: %s, partitionEpoch: %d, leaderEpoch: %d)",
				t.name, id, registration.ListText(p.ISR), registration.ListText(p.Replicas), p.PartitionEpoch, p.LeaderEpoch)
			v, err := m.electLeader(t.name, id, electUnclean)
			if err != nil {
				m.log.Warn("Cannot trigger unclean leader election for " + where + " " + err.Error())
				return v, false
			}
			m.log.Info("Triggering unclean leader election for " + where)
			return v, true
		}
	})
}

// heartbeat moves a broker through its states as it asks for. It comes to an answer and what is to be done before it is sent.
func (m *replication) heartbeat(req *protocol.BrokerHeartbeatRequest) (*protocol.BrokerHeartbeatResponse, *steps, brokerState, error) {
	id, beats := req.BrokerId, m.cluster.heartbeats
	registered, ok := m.cluster.registered.Get(id)
	err := m.cluster.checkEpoch(id, req.BrokerEpoch)
	if !ok {
		err = fail(kerr.StaleBrokerEpoch, fmt.Sprintf("Receive a heartbeat from broker %d before registration", id))
	}
	if err != nil {
		beats.tracker.forget(brokerEpoch{id, req.BrokerEpoch}) // nobody has such a session, and those that are over are looked at one by one
		return nil, nil, 0, err
	}
	resp := protocol.NewBrokerHeartbeatResponse()
	resp.IsCaughtUp = req.CurrentMetadataOffset >= registered
	if m.cluster.busy[id] { // what it asks for has to wait for its next heartbeat
		s := beats.brokers[id]
		s.metadataOffset, resp.IsFenced = req.CurrentMetadataOffset, s.fenced
		return resp, nil, stateFenced, nil
	}
	now, next := beats.next(id, wish{req.WantFence, req.WantShutDown, req.CurrentMetadataOffset}, registered,
		func() bool { return m.led.Has(id) })
	var work []step
	leaves := false
	if now != next {
		switch next {
		case stateFenced, stateShutdownNow:
			work, leaves = m.brokerFenced(id), true
		case stateUnfenced:
			work = m.brokerUnfenced(id)
		case stateControlledShutdown:
			work, leaves = m.brokerInControlledShutdown(id), true
		}
	}
	beats.touch(id, next.fenced(), req.CurrentMetadataOffset)
	if next == stateShutdownNow {
		// Unlike Kafka, whose broker has to wait for the end of its session when it is started again at once.
		beats.tracker.forget(brokerEpoch{id, req.BrokerEpoch})
	}
	if m.features.version().DirectoryAssignment() {
		work = append(work, m.directoriesOffline(id, req.OfflineLogDirs)...)
	}
	if m.features.version().CordonedLogDirs() {
		work = append(work, m.directoriesCordoned(id, req.CordonedLogDirs)...)
	}
	resp.IsFenced = next.fenced()
	resp.ShouldShutDown = next == stateShutdownNow
	if len(work) == 0 {
		return resp, nil, next, nil
	}
	return resp, m.cluster.about(id, leaves, work...), next, nil
}

// fenceOneStale fences one broker whose session is over. One at a time, so that the next one sees the effect. again is
// true if there may be more.
func (m *replication) fenceOneStale() (work *steps, again bool) {
	beats := m.cluster.heartbeats
	if b := m.cluster.nextExited(); b != nil {
		m.log.Info("Fencing broker early because its heartbeat connection closed and its listeners refuse connections", "broker", b.id, "brokerEpoch", b.epoch)
		beats.fence(b.id)
		return m.cluster.about(b.id, true, m.brokerFenced(b.id)...), true
	}
	stale, ok := beats.tracker.takeExpired(m.cluster.busy)
	if !ok {
		return nil, false
	}
	b := m.cluster.broker(stale.id)
	switch {
	case b == nil:
		m.log.Info("Removing heartbeat tracker entry for unknown broker.", "broker", stale.id, "brokerEpoch", stale.epoch)
		beats.remove(stale.id)
		return nil, true
	case b.epoch != stale.epoch:
		m.log.Info("Removing heartbeat tracker entry for broker at previous epoch.", "broker", stale.id, "brokerEpoch", stale.epoch, "currentEpoch", b.epoch)
		return nil, true
	case b.fenced && m.cluster.livenessOf(stale).exited:
		return nil, true // it was fenced early
	}
	m.log.Info(fmt.Sprintf("Fencing broker %d at epoch %d because its session has timed out.", stale.id, stale.epoch))
	beats.fence(stale.id)
	return m.cluster.about(stale.id, true, m.brokerFenced(stale.id)...), true
}

func (m *replication) unregisterBroker(id int32) (*steps, error) {
	b := m.cluster.broker(id)
	switch {
	case b == nil:
		return nil, fail(kerr.BrokerIdNotRegistered, fmt.Sprintf("Broker ID %d is not currently registered", id))
	case m.cluster.busy[id]:
		return nil, errBusy
	}
	return m.brokerUnregistered(id, b.epoch), nil
}

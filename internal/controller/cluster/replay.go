package cluster

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Values of Fenced and InControlledShutdown in a BrokerRegistrationChangeRecord.
const (
	flagCleared   int8 = -1
	flagUnchanged int8 = 0
	flagSet       int8 = 1
)

// ReplayRegisterBroker adds or replaces a broker's registration. offset is the record's offset.
func (m *Manager) ReplayRegisterBroker(r *metadata.RegisterBrokerRecord, offset int64) error {
	id := r.BrokerId
	prev := m.Broker(id)
	m.registrationOffsets.Put(id, offset)
	b := newBroker(r)
	m.brokers.Put(id, b)
	var prevDirs []uuid.UUID
	if prev != nil {
		prevDirs = prev.Dirs
	}
	if err := m.updateDirOwners(id, prevDirs, b.Dirs); err != nil {
		return err
	}
	if m.heartbeats != nil { // only the active controller tracks heartbeats
		if prev != nil && prev.IncarnationID != b.IncarnationID { // the same one stays in its controlled shutdown
			if m.HasSession(prev) {
				m.heartbeats.tracker.remove(prev.Incarnation())
			}
			m.heartbeats.remove(id)
		}
		m.heartbeats.register(id, b.Fenced)
	}
	m.logger.Debug("Replayed broker registration",
		"broker", id, "brokerEpoch", b.Epoch, "incarnationId", b.IncarnationID, "fenced", b.Fenced, "dirs", b.Dirs)
	return nil
}

// ReplayUnregisterBroker removes a broker's registration.
func (m *Manager) ReplayUnregisterBroker(r *metadata.UnregisterBrokerRecord) error {
	b, err := m.brokerAtEpoch(r.BrokerId, r.BrokerEpoch)
	if err != nil {
		return err
	}
	m.registrationOffsets.Delete(r.BrokerId)
	if m.heartbeats != nil {
		m.heartbeats.remove(r.BrokerId)
	}
	if err := m.updateDirOwners(r.BrokerId, b.Dirs, nil); err != nil {
		return err
	}
	m.brokers.Delete(r.BrokerId)
	m.logger.Debug("Replayed broker unregistration", "broker", r.BrokerId, "brokerEpoch", r.BrokerEpoch)
	return nil
}

func (m *Manager) brokerAtEpoch(id int32, epoch int64) (*Broker, error) {
	b := m.Broker(id)
	if b == nil || b.Epoch != epoch {
		return nil, fmt.Errorf("no registration of broker %d with epoch %d", id, epoch)
	}
	return b, nil
}

// ReplayFenceBroker fences a broker. Only old Kafka versions write this record; newer ones write
// BrokerRegistrationChangeRecord.
func (m *Manager) ReplayFenceBroker(r *metadata.FenceBrokerRecord) error {
	return m.ReplayRegistrationChange(&metadata.BrokerRegistrationChangeRecord{BrokerId: r.Id, BrokerEpoch: r.Epoch,
		Fenced: flagSet})
}

// ReplayUnfenceBroker unfences a broker. Only old Kafka versions write this record.
func (m *Manager) ReplayUnfenceBroker(r *metadata.UnfenceBrokerRecord) error {
	return m.ReplayRegistrationChange(&metadata.BrokerRegistrationChangeRecord{BrokerId: r.Id, BrokerEpoch: r.Epoch,
		Fenced: flagCleared})
}

// ReplayRegistrationChange changes a broker's registration.
func (m *Manager) ReplayRegistrationChange(r *metadata.BrokerRegistrationChangeRecord) error {
	id := r.BrokerId
	prev, err := m.brokerAtEpoch(id, r.BrokerEpoch)
	if err != nil {
		return err
	}
	next := *prev
	switch r.Fenced {
	case flagUnchanged:
	case flagSet:
		next.Fenced = true
	case flagCleared:
		next.Fenced = false
	default:
		return fmt.Errorf("unknown value %d of fenced", r.Fenced)
	}
	switch r.InControlledShutdown {
	case flagUnchanged:
	case flagSet:
		next.InControlledShutdown = true
	default:
		return fmt.Errorf("unknown value %d of inControlledShutdown", r.InControlledShutdown)
	}
	if len(r.LogDirs) > 0 {
		next.Dirs = r.LogDirs
	}
	if r.CordonedLogDirs != nil {
		next.CordonedDirs = r.CordonedLogDirs
	}
	if !next.sameChangeableFields(prev) {
		m.brokers.Put(id, &next)
	}
	m.logger.Debug("Replayed broker registration change",
		"broker", id, "fenced", next.Fenced, "inControlledShutdown", next.InControlledShutdown, "dirs", next.Dirs,
		"cordonedDirs", next.CordonedDirs)
	if err := m.updateDirOwners(id, prev.Dirs, next.Dirs); err != nil {
		return err
	}
	if m.heartbeats != nil {
		m.heartbeats.register(id, next.Fenced)
	}
	return nil
}

// updateDirOwners updates dirOwners when a broker's directories change from oldDirs to newDirs. It
// returns an error if two brokers have the same directory.
func (m *Manager) updateDirOwners(id int32, oldDirs, newDirs []uuid.UUID) error {
	for _, dir := range oldDirs {
		if owner, ok := m.dirOwners.Get(dir); !ok || owner != id {
			return fmt.Errorf("directory %s is not assigned to broker %d", dir, id)
		}
		if !slices.Contains(newDirs, dir) {
			m.dirOwners.Delete(dir)
		}
	}
	for _, dir := range newDirs {
		owner, ok := m.dirOwners.Get(dir)
		if ok && owner != id {
			return fmt.Errorf("directory %s is already assigned to broker %d", dir, owner)
		}
		if !ok {
			m.dirOwners.Put(dir, id)
		}
	}
	return nil
}

// ReplayRegisterController adds or replaces a controller's registration.
func (m *Manager) ReplayRegisterController(r *metadata.RegisterControllerRecord) {
	m.controllers.Put(r.ControllerId, &Controller{r.ControllerId, r.IncarnationId, r.EndPoints, r.Features})
	m.logger.Debug("Replayed controller registration", "controller", r.ControllerId, "incarnationId", r.IncarnationId)
}

// ReplayUnregisterController removes a controller's registration.
func (m *Manager) ReplayUnregisterController(r *metadata.UnregisterControllerRecord) error {
	if _, ok := m.controllers.Delete(r.ControllerId); !ok {
		return fmt.Errorf("no registration of controller %d", r.ControllerId)
	}
	m.logger.Debug("Replayed controller unregistration", "controller", r.ControllerId)
	return nil
}

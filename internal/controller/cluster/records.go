package cluster

import (
	"slices"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// ValidateRegistration checks a BrokerRegistration request. If another incarnation of the broker
// still has a session, the request is rejected, unless mayReplace says that this incarnation may be
// replaced.
func (m *Manager) ValidateRegistration(req *protocol.BrokerRegistrationRequest, kraftVersion int16, mayReplace bool) error {
	if req.ClusterId != m.clusterID {
		return operation.Rejectf(kerr.InconsistentClusterId,
			"the broker was formatted for cluster %s, but this is cluster %s; check its log.dirs and controller addresses",
			req.ClusterId, m.clusterID)
	}
	previous := m.Broker(req.BrokerId)
	if previous != nil && previous.IncarnationID != req.IncarnationId && !mayReplace && m.HasSession(previous) {
		return operation.Rejectf(kerr.DuplicateBrokerRegistration,
			"another process still holds the session of broker %d; wait until it expires, or use a unique node.id",
			req.BrokerId)
	}
	if req.IsMigratingZkBroker {
		return operation.Rejectf(kerr.BrokerIdNotRegistered,
			"the broker runs in ZooKeeper mode; finish its migration to KRaft first")
	}
	if m.features.MetadataVersion().DirectoryAssignment() {
		if err := m.checkDirs(req.BrokerId, req.LogDirs); err != nil {
			return err
		}
	}
	return m.checkFeatures(req.Features, kraftVersion)
}

// checkDirs verifies that a broker's directory ids are valid, distinct, and not in use by another
// broker.
func (m *Manager) checkDirs(id int32, dirs []uuid.UUID) error {
	if len(dirs) == 0 {
		return operation.Rejectf(kerr.InvalidRegistration, "the registration lists no log directory")
	}
	seen := map[uuid.UUID]bool{}
	for _, dir := range dirs {
		if dir.Reserved() {
			return operation.Rejectf(kerr.InvalidRegistration,
				"directory id %s is reserved; format the directory again", dir)
		}
		if seen[dir] {
			return operation.Rejectf(kerr.InvalidRegistration,
				"two log directories have the id %s; format the copy again", dir)
		}
		seen[dir] = true
	}
	for _, dir := range dirs {
		if owner, ok := m.dirOwners.Get(dir); ok && owner != id {
			return operation.Rejectf(kerr.InvalidRegistration,
				"directory %s belongs to broker %d; format a new directory instead of copying one", dir, owner)
		}
	}
	return nil
}

// checkFeatures verifies that a broker supports the finalized level of every feature. A feature
// that the broker does not list must be at level 0.
func (m *Manager) checkFeatures(supported []protocol.BrokerRegistrationRequestFeature, kraftVersion int16) error {
	finalized := m.features.Finalized()
	finalized[metadata.FeatureKRaft] = kraftVersion
	check := func(name string, low, high int16) error {
		if level := finalized[name]; level < low || level > high {
			return operation.Rejectf(kerr.UnsupportedVersion,
				"the cluster has %s at level %d, but the broker supports levels %d to %d; run a release that supports it",
				name, level, low, high)
		}
		return nil
	}
	listed := map[string]bool{}
	for _, f := range supported {
		listed[f.Name] = true
		if err := check(f.Name, f.MinSupportedVersion, f.MaxSupportedVersion); err != nil {
			return err
		}
	}
	if !listed[metadata.FeatureMetadata] {
		return operation.Rejectf(kerr.InvalidRegistration, "the registration lists no supported levels of metadata.version")
	}
	for _, f := range metadata.Features {
		if finalized[f.Name] != 0 && !listed[f.Name] {
			if err := check(f.Name, 0, 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// RegisterBrokerRecord returns the record for a valid registration, and the broker's epoch. A new
// incarnation starts fenced and gets newEpoch. An incarnation that registers again keeps its epoch
// and its state.
func (m *Manager) RegisterBrokerRecord(req *protocol.BrokerRegistrationRequest,
	newEpoch int64) (record metadata.Versioned, epoch int64) {
	version := m.features.MetadataVersion()
	rec := metadata.NewRegisterBrokerRecord()
	rec.BrokerId, rec.BrokerEpoch, rec.IncarnationId, rec.Rack = req.BrokerId, newEpoch, req.IncarnationId, req.Rack
	rec.UnknownTags = protocol.WithBrokerFile(nil, protocol.BrokerFileIn(req.UnknownTags))
	for _, l := range req.Listeners {
		rec.EndPoints = append(rec.EndPoints, metadata.RegisterBrokerRecordBrokerEndpoint{
			Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol,
		})
	}
	for _, f := range req.Features {
		rec.Features = append(rec.Features, metadata.RegisterBrokerRecordBrokerFeature{
			Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion,
		})
	}
	if version.DirectoryAssignment() {
		rec.LogDirs = req.LogDirs
	}
	if b := m.Broker(req.BrokerId); b != nil && b.IncarnationID == req.IncarnationId {
		keepState(rec, b, version)
	}
	return version.Versioned(rec), rec.BrokerEpoch
}

// keepState copies into the amended registration of a running broker what only its heartbeats change.
func keepState(rec *metadata.RegisterBrokerRecord, b *Broker, version metadata.Version) {
	rec.Fenced, rec.InControlledShutdown, rec.BrokerEpoch = b.Fenced, b.InControlledShutdown, b.Epoch
	if version.CordonedLogDirs() {
		rec.CordonedLogDirs = b.CordonedDirs
	}
	// The request leaves out a directory that has just failed. It stays registered until a heartbeat reports it,
	// because FailDirs moves the leaderships only of a registered directory.
	if version.DirectoryAssignment() {
		omitted := slices.DeleteFunc(slices.Clone(b.Dirs), func(dir uuid.UUID) bool { return slices.Contains(rec.LogDirs, dir) })
		rec.LogDirs = slices.Concat(rec.LogDirs, omitted)
	}
}

// Unregister returns an operation step that appends the record that removes a broker's
// registration.
func (m *Manager) Unregister(b Incarnation) operation.Step {
	return operation.Append(func() metadata.Versioned {
		rec := metadata.NewUnregisterBrokerRecord()
		rec.BrokerId, rec.BrokerEpoch = b.ID, b.Epoch
		return metadata.Versioned{Record: rec}
	})
}

// Fence returns a step that marks a broker's registration as fenced.
func (m *Manager) Fence(id int32) operation.Step {
	return m.changeRegistration(id, func(r *metadata.BrokerRegistrationChangeRecord) { r.Fenced = flagSet })
}

// Unfence returns a step that marks a broker's registration as unfenced.
func (m *Manager) Unfence(id int32) operation.Step {
	return m.changeRegistration(id, func(r *metadata.BrokerRegistrationChangeRecord) { r.Fenced = flagCleared })
}

// EnterControlledShutdown returns a step that marks a broker's registration as shutting down. The
// mark stays until a new incarnation registers.
func (m *Manager) EnterControlledShutdown(id int32) operation.Step {
	return m.changeRegistration(id, func(r *metadata.BrokerRegistrationChangeRecord) { r.InControlledShutdown = flagSet })
}

// SetCordonedDirs returns a step that records which directories take no new replicas.
func (m *Manager) SetCordonedDirs(id int32, dirs []uuid.UUID) operation.Step {
	return m.changeRegistration(id, func(r *metadata.BrokerRegistrationChangeRecord) { r.CordonedLogDirs = dirs })
}

// FailDirs handles a broker's report of offline directories. It returns the newly failed ones,
// which its registration still lists, and excludes them from elections at once. The returned step
// removes them from the registration.
func (m *Manager) FailDirs(id int32, offline []uuid.UUID) (failed []uuid.UUID, unregister operation.Step) {
	var online []uuid.UUID
	for _, dir := range m.Broker(id).Dirs {
		if slices.Contains(offline, dir) {
			failed = append(failed, dir)
			m.failingDirs[dir] = true
		} else {
			online = append(online, dir)
		}
	}
	return failed, m.changeRegistration(id, func(r *metadata.BrokerRegistrationChangeRecord) {
		for _, dir := range failed {
			delete(m.failingDirs, dir)
		}
		r.LogDirs = online
	})
}

// changeRegistration returns a step that appends a BrokerRegistrationChangeRecord. set fills in the
// field to change, which also determines the version of the record.
func (m *Manager) changeRegistration(id int32, set func(*metadata.BrokerRegistrationChangeRecord)) operation.Step {
	return operation.Append(func() metadata.Versioned {
		rec := metadata.NewBrokerRegistrationChangeRecord()
		rec.BrokerId, rec.BrokerEpoch = id, m.Broker(id).Epoch
		set(rec)
		return m.features.MetadataVersion().Versioned(rec)
	})
}

// RegisterController returns the record for a ControllerRegistration request.
func (m *Manager) RegisterController(req *protocol.ControllerRegistrationRequest) (operation.Result[struct{}], error) {
	if !m.features.MetadataVersion().ControllerRegistration() {
		return operation.Result[struct{}]{}, operation.Rejectf(kerr.UnsupportedVersion,
			"controller %d cannot register before metadata.version %s", req.ControllerId, metadata.V3_7_IV0)
	}
	rec := metadata.NewRegisterControllerRecord()
	rec.ControllerId, rec.IncarnationId = req.ControllerId, req.IncarnationId
	for _, l := range req.Listeners {
		rec.EndPoints = append(rec.EndPoints, metadata.RegisterControllerRecordControllerEndpoint{
			Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol,
		})
	}
	for _, f := range req.Features {
		rec.Features = append(rec.Features, metadata.RegisterControllerRecordControllerFeature{
			Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion,
		})
	}
	return operation.Atomic(struct{}{}, metadata.Versioned{Record: rec}), nil
}

// UnregisterController returns the record that removes a controller's registration.
func (m *Manager) UnregisterController(id int32) (operation.Result[struct{}], error) {
	if !m.features.MetadataVersion().ControllerUnregistration() {
		return operation.Result[struct{}]{}, operation.Rejectf(kerr.UnsupportedVersion,
			"unregistering controller %d needs metadata.version %s; upgrade that feature first", id, metadata.V4_4_IV2)
	}
	if !m.controllers.Has(id) {
		return operation.Result[struct{}]{}, operation.Rejectf(kerr.ControllerIdNotRegistered,
			"controller %d is not registered", id)
	}
	rec := metadata.NewUnregisterControllerRecord()
	rec.ControllerId = id
	return operation.Atomic(struct{}{}, metadata.Versioned{Record: rec}), nil
}

package features

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Upgrade types of UpdateFeatures.
const (
	Upgrade         int8 = 1
	SafeDowngrade   int8 = 2
	UnsafeDowngrade int8 = 3
)

// UpgradeType returns the type of an update. Version 0 of the request has only a downgrade flag.
func UpgradeType(u *protocol.UpdateFeaturesRequestFeatureUpdateKey, version int16) int8 {
	switch {
	case version > 0:
		return u.UpgradeType
	case u.AllowDowngrade:
		return SafeDowngrade
	}
	return Upgrade
}

// Cluster lists the nodes that must support a new level (Kafka's ClusterFeatureSupportDescriber).
type Cluster struct {
	Brokers, Controllers []Node // registered nodes, sorted by id
	Voters               []int32
	KRaftVersion         int16
}

// Node is a registered broker or controller.
type Node struct {
	ID             int32
	SupportedRange func(feature string) (low, high int16)
}

// Update returns the records for an UpdateFeatures request. One invalid update rejects the whole
// request with INVALID_UPDATE_VERSION. An update of kraft.version is validated here but gets no
// record, because raft writes that level itself.
func (m *Manager) Update(req *protocol.UpdateFeaturesRequest, apiVersion int16,
	cluster Cluster) ([]metadata.Versioned, error) {
	proposed := m.Finalized()
	for _, u := range req.FeatureUpdates {
		proposed[u.Feature] = u.MaxVersionLevel
	}
	var records []metadata.Versioned
	for _, u := range req.FeatureUpdates {
		name, level := u.Feature, u.MaxVersionLevel
		if err := m.validate(name, level, UpgradeType(&u, apiVersion), proposed, cluster); err != nil {
			return nil, operation.Rejectf(kerr.InvalidUpdateVersion,
				"cannot set %s to level %d: %v; no feature was updated", name, level, err)
		}
		if name != metadata.FeatureKRaft {
			rec := metadata.NewFeatureLevelRecord()
			rec.Name, rec.FeatureLevel = name, level
			records = append(records, metadata.Versioned{Record: rec})
		}
	}
	return records, nil
}

// validate checks one update. proposed holds the levels that the whole request would lead to.
func (m *Manager) validate(name string, level int16, upgradeType int8, proposed map[string]int16, cluster Cluster) error {
	if upgradeType < Upgrade || upgradeType > UnsafeDowngrade {
		return fmt.Errorf("upgrade type %d is unknown", upgradeType)
	}
	if level < 0 {
		return errors.New("levels start at 0")
	}
	if err := m.checkSupport(name, level, cluster); err != nil {
		return err
	}
	current := m.level(name)
	if name == metadata.FeatureKRaft {
		current = cluster.KRaftVersion
	}
	switch {
	case level < current && upgradeType == Upgrade:
		return fmt.Errorf("the current level is %d, so request a downgrade instead of an upgrade", current)
	case level > current && upgradeType != Upgrade:
		return fmt.Errorf("the current level is %d, so request an upgrade instead of a downgrade", current)
	case name == metadata.FeatureMetadata:
		return m.checkMetadataVersion(metadata.Version(level), upgradeType)
	case name == metadata.FeatureKRaft && upgradeType != Upgrade && level != current:
		return errors.New("this feature cannot be downgraded")
	case name == metadata.FeatureKRaft:
		return nil
	case metadata.LookupFeature(name) == nil:
		return errors.New("the feature is unknown")
	}
	return checkDependencies(name, level, metadata.Version(proposed[metadata.FeatureMetadata]))
}

func (m *Manager) checkMetadataVersion(target metadata.Version, upgradeType int8) error {
	current := m.MetadataVersion()
	switch {
	case target >= current || current.SafeDowngrade(target):
		return nil
	case upgradeType == UnsafeDowngrade:
		return fmt.Errorf("%s cannot hold all metadata of %s, and unsafe downgrades are not implemented", target, current)
	}
	return fmt.Errorf("a downgrade from %s to %s could lose metadata", current, target)
}

// checkDependencies verifies that the given metadata.version allows the feature at this level.
func checkDependencies(name string, level int16, version metadata.Version) error {
	required := metadata.MinVersion
	if name == metadata.FeatureELR {
		required = metadata.V4_0_IV1
	}
	if level >= 1 && version < required {
		return fmt.Errorf("the feature needs metadata.version %s (level %d) or later", required, int16(required))
	}
	return nil
}

// checkSupport returns an error that names the first node without support for a level.
func (m *Manager) checkSupport(name string, level int16, cluster Cluster) error {
	self := Node{m.nodeID, m.supportedRange}
	if err := self.checkSupport("controller", name, level); err != nil {
		return err
	}
	for _, broker := range cluster.Brokers {
		if err := broker.checkSupport("broker", name, level); err != nil {
			return err
		}
	}
	if !m.MetadataVersion().ControllerRegistration() {
		return nil // the other controllers cannot report their features yet
	}
	registered := map[int32]bool{m.nodeID: true}
	for _, controller := range cluster.Controllers {
		if controller.ID == m.nodeID {
			continue
		}
		if err := controller.checkSupport("controller", name, level); err != nil {
			return err
		}
		registered[controller.ID] = true
	}
	for _, id := range cluster.Voters {
		if !registered[id] {
			return fmt.Errorf("the supported levels of controller %d are unknown until it starts and registers", id)
		}
	}
	return nil
}

func (n Node) checkSupport(role, feature string, level int16) error {
	low, high := n.SupportedRange(feature)
	switch {
	case level >= low && level <= high:
		return nil
	case high == 0:
		return fmt.Errorf("%s %d does not know this feature", role, n.ID)
	}
	return fmt.Errorf("%s %d supports levels %d to %d", role, n.ID, low, high)
}

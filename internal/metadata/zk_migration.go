package metadata

import "errors"

// ZkMigration is the state of a cluster's migration from ZooKeeper to KRaft (KIP-866).
type ZkMigration int8

// The states in which a cluster no longer depends on ZooKeeper. In the others, the controller waits
// for the brokers, copies their metadata, or writes every change to ZooKeeper too.
const (
	ZkMigrationNone      ZkMigration = 0
	ZkMigrationFinalized ZkMigration = 3
)

// ErrZkMigration says that a cluster still depends on ZooKeeper.
var ErrZkMigration = errors.New("the migration from ZooKeeper is not finalized. Finalize it with Kafka 3.9: run all brokers in KRaft mode, " +
	"remove zookeeper.metadata.migration.enable and zookeeper.connect from the controllers' files, and restart the controllers")

// CheckFinalized returns ErrZkMigration while a migration is in progress.
func (s ZkMigration) CheckFinalized() error {
	if s != ZkMigrationNone && s != ZkMigrationFinalized {
		return ErrZkMigration
	}
	return nil
}

package coordinator_test

import (
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestTransactionSeeds checks that a read_committed consumer never sees an aborted or torn
// transaction, that no acknowledged commit is lost, that offsets commit with their records, and that
// no last stable offset stays stuck.
func TestTransactionSeeds(t *testing.T) {
	RunSeeds(t, []string{group.OffsetsTopic, txn.StateTopic}, TransactionWorkload,
		"committed transaction", "failed transaction", "late request", "failover after a marker")
}

// TestZombieSeeds has a group consume, transform and produce. Fenced producers, removed members and deposed
// coordinators come back and send their next request, and a partition is offline when its transaction commits.
// Each input must count exactly once.
func TestZombieSeeds(t *testing.T) {
	RunSeedsWith(t, PipelineSettings, []string{group.OffsetsTopic, txn.StateTopic, InputTopic}, PipelineWorkload,
		"committed transaction", "fenced producer", "removed member", "deposed coordinator", "commit to an offline partition")
}

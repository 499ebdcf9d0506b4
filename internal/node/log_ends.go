package node

import (
	"errors"
	"fmt"
	"hash/fnv"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/logends"
)

// A broker whose process has crashed on a machine that kept running has lost nothing. If the table of
// log ends proves that, the broker registers as after a clean shutdown, and so stays eligible to lead.

// openLogEnds opens the table for the given directories. The broker also works without one.
func (n *Node) openLogEnds(dirs []logdir.DirectoryOptions) {
	if n.memory == nil || len(dirs) == 0 || !n.cfg.HasRole(config.RoleBroker) || !n.cfg.Bool("ottla.unclean.recovery.enable") {
		return
	}
	hash := fnv.New64a()
	for _, d := range dirs {
		_, _ = fmt.Fprintln(hash, d.ID, d.Path) // never fails
	}
	memory, err := n.memory.OpenMemory(fmt.Sprintf("%d-%016x", n.cfg.NodeID, hash.Sum64()), dirs[0].Path)
	if err == nil {
		if n.logEnds, err = logends.Open(memory, n.env.Logger()); err != nil {
			err = errors.Join(err, memory.Close(false))
		}
	}
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		n.env.Logger().Info("Cannot track log ends in shared memory; a crash of this process will count as a power cut", "error", err)
	}
}

// completeEpoch returns the previous broker epoch if the loaded logs have all records of that
// incarnation, and -1 otherwise.
func (n *brokerRole) completeEpoch() int64 {
	if len(n.logs.DirectoryIDs()) < len(n.cfg.LogDirs) {
		n.logEnds.Invalidate()
	}
	epoch := n.logEnds.FinishLoading()
	switch {
	case n.logs.LostRecords():
		epoch = logends.NoEpoch
	case n.cleanShutdownEpoch != logends.NoEpoch:
		epoch = n.cleanShutdownEpoch
	case epoch != logends.NoEpoch:
		n.env.Logger().Info("The previous process ended without a clean shutdown, but its logs are complete", "brokerEpoch", epoch)
	}
	n.logEnds.SetBrokerEpoch(epoch) // in case this process ends before it has registered
	return epoch
}

func (n *Node) closeLogEnds() {
	if err := n.logEnds.Close(); err != nil {
		n.env.Logger().Warn("Cannot release the shared memory that tracks log ends", "error", err)
	}
}

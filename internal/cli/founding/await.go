package founding

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/cli/systemd"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/node"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

const (
	askInterval    = 500 * time.Millisecond
	reportInterval = time.Minute
)

// Await lets an undecided controller wait until the others' answers decide whether it founds the cluster, and stores
// the decision. It returns at once for any other node. If a signal ends the wait, Await returns it.
func Await(world env.Env, cfg *config.Node, signals <-chan os.Signal) (os.Signal, error) {
	fsys := world.FS()
	if !format.IsUndecided(fsys, cfg) {
		return nil, nil
	}
	if err := node.Check(world, cfg); err != nil {
		return nil, err
	}
	lock, err := fsys.Lock(filepath.Join(cfg.MetadataLogDir, layout.LockFile))
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", cfg.MetadataLogDir, err)
	}
	defer lock.Close()
	dirs, err := format.Inspect(fsys, cfg)
	if err != nil || !format.IsUndecided(fsys, cfg) { // another process may have decided before the lock
		return nil, err
	}
	others, isFirst, err := format.OtherControllers(cfg)
	if err != nil {
		return nil, fmt.Errorf("this node has yet to found or join its cluster: %w", err)
	}
	if !isFirst { // the file was edited after the format
		return nil, dirs.Decide(fsys, cfg, false)
	}
	if len(others) == 0 {
		return nil, errors.New("this node has yet to ask the other controllers whether its cluster exists, " +
			"but controller.quorum.bootstrap.servers no longer names them; list them there again")
	}
	a, err := newAsker(cfg, dirs.ClusterID, others)
	if err != nil {
		return nil, err
	}
	defer a.close()
	all, interruption := a.askUntilDecided(world.Logger(), signals)
	switch {
	case interruption != nil:
		world.Logger().Info("Shutting down", "signal", interruption.String())
		return interruption, nil
	case all.allowFounding():
		world.Logger().Info("Founding the cluster, because no other controller knows it", "cluster", dirs.ClusterID)
	default:
		world.Logger().Info("Joining the cluster, because another controller knows it", "cluster", dirs.ClusterID, "controller", all.witness())
	}
	return nil, dirs.Decide(fsys, cfg, all.allowFounding())
}

func (a *asker) askUntilDecided(log *slog.Logger, signals <-chan os.Signal) (answers, os.Signal) {
	began := time.Now()
	var reportedAt time.Time
	reportedCount := 0
	systemd.Started("Asking the other controllers whether the cluster exists")
	for {
		all := a.ask()
		if all.witness() != "" || all.allowFounding() {
			return all, nil
		}
		if missing := all.missing(); len(missing) != reportedCount || time.Since(reportedAt) >= reportInterval {
			reportedAt, reportedCount = time.Now(), len(missing)
			reportWait(log, strings.Join(missing, ", "), time.Since(began))
		}
		select {
		case sig := <-signals:
			return nil, sig
		case <-time.After(askInterval):
		}
	}
}

func reportWait(log *slog.Logger, missing string, waited time.Duration) {
	systemd.Status("Waiting for " + missing)
	if waited < rpc.SetUpPatience {
		log.Info("Waiting for the other controllers before founding the cluster", "missing", missing)
		return
	}
	log.Warn("Cannot found the cluster before all other controllers answer; start them, "+
		"and check that controller.quorum.bootstrap.servers is right and has the same order on all nodes",
		"missing", missing, "since", waited.Round(time.Second))
}

package node

import (
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/storage/space"
)

// diskEnv is an Env with another file system.
type diskEnv struct {
	env.Env
	fsys env.FS
}

func (e diskEnv) FS() env.FS { return e.fsys }

func (e diskEnv) ExpiryTime() time.Time { return env.ExpiryTime(e.Env) }

// limitDiskCalls bounds the threads that each log directory can hold. The metadata log has a bound of its own, so
// that it does not wait behind the partitions in its directory. It must run before n.env is wrapped.
func (n *Node) limitDiskCalls() {
	limiter, ok := n.env.(env.DiskLimiter)
	if !ok {
		return
	}
	for _, dir := range n.cfg.LogDirs {
		limiter.LimitCalls(config.AbsoluteDir(dir))
	}
	limiter.LimitCalls(raftlog.Dir(n.cfg.MetadataLogDir))
}

// watchSpace creates the monitor of the node's directories, unless ottla.log.disk.reserve.enable is
// off.
func (n *Node) watchSpace() {
	if !n.cfg.Bool("ottla.log.disk.reserve.enable") {
		return
	}
	n.space = space.NewMonitor(n.env, space.Options{
		Reserve: n.cfg.Long("ottla.log.disk.reserve.bytes"), Conditions: n.conditions, MetadataOnlyDir: n.metadataOnlyDir(),
		Sleeper: n.sleeper, Reclaim: func() { n.logs.ApplyRetention() },
	})
	for _, d := range n.ensemble.Dirs {
		if d.Err == nil && (n.cfg.HasRole(config.RoleBroker) || d.Path == n.cfg.MetadataLogDir) {
			n.space.Add(d.Path, config.AbsoluteDir(d.Path))
		}
	}
}

// storageEnv returns the Env of the logs and the quorum, whose writes survive a full disk.
func (n *Node) storageEnv() env.Env {
	if n.space == nil {
		return n.env
	}
	return diskEnv{n.env, n.space.FS()}
}

// CheckDiskSpace measures the free space of the node's directories now.
func (n *Node) CheckDiskSpace() { n.space.Check() }

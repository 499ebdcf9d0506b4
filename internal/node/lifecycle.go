package node

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/server"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Start starts the node. It calls onStarted once: with nil when the node serves clients, or with
// the reason why it cannot start.
func (n *Node) Start(onStarted func(error)) {
	var listeners []string
	for _, l := range n.cfg.Listeners {
		listeners = append(listeners, l.Name+"://"+n.Address(l.Name))
	}
	logger := n.env.Logger()
	if n.version != "" {
		logger = logger.With("version", n.version)
	}
	logger.Info("Starting node", "node", n.cfg.NodeID, "roles", logattr.List(n.cfg.List("process.roles")),
		"cluster", n.ensemble.ClusterID, "listeners", logattr.List(listeners))
	n.reportStaticSettings()
	n.loader.AddPublisher(n.settings, &revocationPublisher{n: n})
	n.watchTrustStores()
	n.space.Start()
	n.quorum.Start()
	n.serveEarlyListeners()
	if n.controllerRegistration != nil {
		n.loader.AddPublisher(n.controllerRegistration, n.balancer)
	}
	if n.broker == nil {
		n.finishStart(onStarted)
		return
	}
	n.logs.Load(func(err error) {
		if err != nil {
			onStarted(err)
			return
		}
		n.startBroker(onStarted)
	})
}

// startBroker registers the broker, and serves clients once the controller has unfenced it.
func (n *Node) startBroker(onStarted func(error)) {
	if n.isStopping() {
		onStarted(errStopping)
		return
	}
	n.broker.Lifecycle().SetPreviousEpoch(n.completeEpoch())
	n.broker.Start(func(err error) {
		if err != nil {
			onStarted(err)
			return
		}
		n.server.ServeAll(server.OnBroker)
		n.finishStart(onStarted)
	})
}

func (n *Node) finishStart(onStarted func(error)) {
	// Testcontainers and many scripts wait for this message.
	n.env.Logger().Info("Kafka Server started", "node", n.cfg.NodeID)
	onStarted(nil)
}

// controlledShutdownTimeout bounds the wait for the controller to move this broker's leaderships.
const controlledShutdownTimeout = 5 * time.Minute

// Shutdown shuts the node down cleanly and calls done. The broker first hands over its leaderships.
// The quorum stops last.
func (n *Node) Shutdown(done func()) {
	n.mu.Lock()
	firstCall, alreadyShutDown := !n.stopping, n.isShutDown
	n.stopping = true
	if !alreadyShutDown {
		n.shutdownWaiters = append(n.shutdownWaiters, done)
	}
	n.mu.Unlock()
	if alreadyShutDown {
		done()
	}
	if !firstCall {
		return
	}
	n.space.Stop()
	if n.broker == nil {
		n.shutDownQuorum()
		return
	}
	timeout := controlledShutdownTimeout
	if !n.cfg.Bool("controlled.shutdown.enable") {
		timeout = time.Millisecond
	}
	n.broker.Shutdown(timeout, func() {
		n.server.Close(server.OnBroker)
		n.mirrors.Close()
		n.tier.Close()
		if n.leadership != nil {
			n.leadership.Close()
		}
		n.coordinators.Close(func() { n.groups.Close(func() { n.env.Go("close logs", n.closeLogs) }) })
	})
}

// closeLogs checkpoints and closes the partition logs, and then shuts the quorum down. It blocks on
// the disk, so it runs as a background job.
func (n *Node) closeLogs() {
	logger := n.env.Logger()
	n.alterISR.Close()
	n.repairs.Close()
	if err := n.replicas.Close(); err != nil {
		logger.Warn("Cannot write the high watermark checkpoint; consumers may wait longer after the next start", "error", err)
	}
	if err := n.logs.Shutdown(n.broker.Epoch()); err != nil {
		logger.Warn("Cannot close some logs cleanly; the next start recovers them", "error", err)
	}
	n.logEnds.Invalidate() // the clean-shutdown markers take over
	n.closeLogEnds()
	n.shutDownQuorum()
}

// shutDownQuorum stops the quorum and then the controller. The controller listeners stay open until
// the quorum has stopped, so that a resigning leader can learn of its successor.
func (n *Node) shutDownQuorum() {
	n.closeReports()
	n.closeBalancer()
	for _, c := range n.channels {
		c.Close()
	}
	if n.controllerRegistration != nil {
		n.controllerRegistration.Close(nil)
	}
	n.loader.Close(nil)
	finish := func() {
		if n.broker == nil {
			n.logs.Abandon() // a dedicated controller has no logs; only unlock its directories
		}
		n.space.Close()
		n.unlockMetadataDir()
		n.security.Close()
		n.telemetry.Close()
		n.env.Logger().Info("Node has shut down", "node", n.cfg.NodeID)
		n.mu.Lock()
		waiters := n.shutdownWaiters
		n.isShutDown = true
		n.mu.Unlock()
		for _, done := range waiters {
			done()
		}
	}
	n.quorum.Shutdown(func() {
		n.server.Close()
		if n.ctrl == nil {
			finish()
			return
		}
		n.ctrl.Shutdown(finish)
	})
}

// onDirectoryOffline handles a failed log directory; logs and futures are the current and future
// replicas that it held. The node must stop if that directory holds the metadata log or was the
// last working one.
func (n *Node) onDirectoryOffline(id uuid.UUID, logs, futures []storage.TopicPartition, err error) {
	n.logEnds.Invalidate()
	isLast := n.logs != nil && len(n.logs.DirectoryIDs()) == 0
	switch {
	case errors.Is(err, env.ErrDirectoryRename) && (isLast || id == n.ensemble.MetadataID()):
		n.onFault(fmt.Errorf("the node cannot delete or move a partition: %w", err))
	case id == n.ensemble.MetadataID():
		n.onFault(fmt.Errorf("directory %s failed, and the node cannot run without its metadata log: %w. Repair the disk and restart the node",
			n.cfg.MetadataLogDir, err))
	case isLast:
		n.onFault(fmt.Errorf("no working directory is left in log.dirs (%s): %w. Repair the disks and restart the node",
			strings.Join(n.cfg.LogDirs, ", "), err))
	case n.broker != nil:
		n.broker.Lifecycle().DirectoryOffline(id)
		// Take the partitions offline in a background job. That needs their locks, and a request
		// that holds such a lock may be blocked on the failed disk.
		n.env.Go("partitions-offline", func() { n.replicas.Offline(logs, futures) })
	}
}

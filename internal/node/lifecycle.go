package node

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/logging/logattr"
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
	if n.asController != nil {
		n.asController.start()
	}
	if n.asBroker != nil {
		n.asBroker.start(onStarted)
	} else {
		n.quorum.WhenAdmitted(func() { n.finishStart(onStarted) })
	}
}

func (n *Node) finishStart(onStarted func(error)) {
	// Testcontainers and many scripts wait for this message.
	n.env.Logger().Info("Kafka Server started", "node", n.cfg.NodeID)
	onStarted(nil)
}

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
	if n.asBroker != nil {
		n.asBroker.shutDown()
	} else {
		n.shutDownQuorum()
	}
}

// shutDownQuorum stops the quorum and then the controller. The controller listeners stay open until
// the quorum has stopped, so that a resigning leader can learn of its successor.
func (n *Node) shutDownQuorum() {
	if n.asController != nil {
		n.asController.closeHelpers()
	}
	for _, c := range n.channels {
		c.Close()
	}
	n.loader.Close(nil)
	finish := func() {
		if n.asBroker == nil {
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
		if n.asController == nil {
			finish()
			return
		}
		n.asController.ctrl.Shutdown(finish)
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
	case n.asBroker != nil:
		n.asBroker.broker.Lifecycle().DirectoryOffline(id)
		// Take the partitions offline in a background job. That needs their locks, and a request
		// that holds such a lock may be blocked on the failed disk.
		n.env.Go("partitions-offline", func() { n.asBroker.replicas.Offline(logs, futures) })
	}
}

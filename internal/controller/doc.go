// Package controller runs the KRaft controller: its event queue, its activation, the replay of the
// metadata log, and its request handlers.
//
// Called by server (the handlers, from any goroutine) and by raft (as a Listener). All work runs on
// one env.Queue.
//
// Never reads the log's files, never blocks, and never responds from uncommitted state.
//
// # A write
//
// A handler posts a write event (event.go). The event computes records and a response without
// changing the metadata. Raft assigns offsets to the records, and the controller replays them at
// once (replay.go), so the next event sees them. The response waits until the records are
// committed. The active controller's state therefore runs ahead of the log. If it loses its
// leadership, it reverts to the last committed offset (activation.go).
//
// # The managers
//
// Each package below this one owns one part of the metadata. It keeps that part in timeline
// collections, which can be read as of an earlier offset and reverted to one:
//
//	features      feature levels and metadata.version
//	cluster       broker and controller registrations, sessions, heartbeats
//	replication   topics and partitions
//	configs       dynamic settings
//	producerids   the next block of producer ids
//	acls          access control entries
//	credentials   SCRAM credentials and delegation tokens
//	quotas        client quotas
//
// Packages election and placement are pure functions that replication calls. Package earlyfencing
// detects brokers whose process has exited. Package operation defines the result of a write.
//
// Brokers report faults (handle_report.go). From their reports the controller elects the most complete
// log (compare_logs.go), and moves work away from the brokers that package demotion finds sick.
//
// An operation that spans several managers is composed here. heartbeat.go follows a heartbeat from
// the request to its records, and register_broker.go does the same for a registration.
//
// Sources: KIP-500 and KIP-631 (the quorum controller), KIP-841 (fencing), KIP-868 (metadata
// transactions).
package controller

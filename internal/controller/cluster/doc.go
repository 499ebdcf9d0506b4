// Package cluster owns the registrations of brokers and controllers. On the active controller, it
// also owns the brokers' sessions and the state machine that their heartbeats drive.
//
// Called by controller, replication and earlyfencing, on the controller's queue. Only
// HeartbeatTracker may be used from other goroutines.
//
// Never changes a partition. The controller combines this package's registration records with the
// partition changes from replication (controller/heartbeat.go).
//
// Sources: KIP-631 (registration and heartbeats), KIP-841 (controlled shutdown), KIP-858 (log
// directories), KIP-919 (controller registration), KIP-1066 (cordoned directories).
package cluster

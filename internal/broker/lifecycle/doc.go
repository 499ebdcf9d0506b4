// Package lifecycle owns a node's membership in the cluster: a broker's registration, heartbeats
// and controlled shutdown (Kafka's BrokerLifecycleManager), and a controller's registration.
//
// A broker moves through these states, each step following a heartbeat response:
//
//	STARTING                     registers, then loads metadata up to its own registration
//	RECOVERY                     applies the metadata to its logs, then asks to be unfenced
//	RUNNING                      serves clients for as long as its heartbeats renew its session
//	PENDING_CONTROLLED_SHUTDOWN  waits for the controller to move its leaderships away
//	SHUTTING_DOWN                sends nothing more
//
// Called by broker and node from any goroutine. The calls post their work to an env.Queue, which
// runs one function at a time.
//
// Never decides whether a broker is fenced: it asks, and the controller decides.
//
// Sources: KIP-631, KIP-841, KIP-858 (directories), KIP-919 (controller registration), KIP-966
// (clean shutdown).
package lifecycle

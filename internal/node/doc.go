// Package node assembles one process (Kafka's KafkaRaftServer). Depending on process.roles, that is
// the Raft quorum, the controller, the metadata loader and its publishers, the broker with its logs
// and coordinators, and the listeners.
//
// Called by the server command, by the simulator, and by tests that embed a cluster. They differ
// only in the env that they pass.
//
// Never makes a decision about the cluster. It owns only the order of startup and shutdown.
package node

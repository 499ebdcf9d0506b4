// Package node assembles one process (Kafka's KafkaRaftServer). Depending on process.roles, that is
// the Raft quorum, the controller, the metadata loader and its publishers, the broker with its logs
// and coordinators, and the listeners.
//
// Called by the server command, by the simulator, and by tests that embed a cluster. They differ
// only in the env that they pass.
//
// Never makes a decision about the cluster. It owns only the order of startup and shutdown.
//
// A node resolves a peer's host name for every new connection. Connecting and logging in may take
// socket.connection.setup.timeout.ms, which doubles after each failure, up to
// socket.connection.setup.timeout.max.ms.
//
// A starting broker waits for a config provider that hangs. If a provider fails, or a dynamic key or
// trust store cannot be loaded, the listener that needs it stays closed. A node does not start without
// the stores of a listener that nodes use among themselves.
package node

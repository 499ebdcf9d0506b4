// Package streams is the streams group protocol (KIP-1071): it checks an application's topology
// against the cluster, has its internal topics created, and assigns its tasks.
//
// Called by group, on the queue of the group's shard; group holds back each response until what was
// written is committed. Epochs, sessions and reconciliation are in membership.
//
// Never assigns a task while a topic of the topology is missing or wrongly partitioned. Like Kafka
// 4.4.0, it refuses topology updates and source topic patterns, and assigns no warm-up tasks.
package streams

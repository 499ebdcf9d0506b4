// Package membership is what consumer, share and streams groups have in common (KIP-848): members
// with sessions, the group epoch, the target assignment, and the reconciliation that moves each
// member to its target.
//
// Called by the packages of the three protocols, on the queue of the group's shard. They supply the
// records (Protocol); persistent state changes only when such a record is replayed.
//
// Never gives a partition or an active task to a member before its previous owner has released it or
// was removed. A heartbeat writes in several steps, and the log is consistent after each of them.
package membership

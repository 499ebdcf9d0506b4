// Package backup copies a Kafka cluster into an object store, one checkpoint after another.
//
// Called by `ottla backup run` and by the simulator, on a task. round.go has the steps of a checkpoint.
// Package archive has the format, cut the rule for transactions, restore the way back, and upkeep
// verification and expiry.
//
// Never changes the cluster, never overwrites or deletes an object of a checkpoint, and keeps no state
// outside the store. README.md lists the hazards.
//
// A restore's mirror does not probe a broker that is down, although that broker may run Kafka. The
// controller checks it when it registers again. If a Kafka broker returns without a restart, it cannot
// report its status, so the restore does not finish.
package backup

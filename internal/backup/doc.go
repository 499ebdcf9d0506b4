// Package backup copies a Kafka cluster into an object store, one checkpoint after another.
//
// Called by `ottla backup run` and by the simulator, on a task. round.go has the steps of a checkpoint.
// Package archive has the format, cut the rule for transactions, restore the way back, and upkeep
// verification and expiry.
//
// Never changes the cluster, never overwrites or deletes an object of a checkpoint, and keeps no state
// outside the store. docs/design/backup.md lists the hazards.
package backup

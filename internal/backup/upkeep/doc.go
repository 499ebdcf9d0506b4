// Package upkeep checks a backup, and removes what has expired.
//
// Called by `ottla backup verify` and `expire`, and by the simulator, on a task. Both may run beside a writer,
// a restore and each other.
//
// Never deletes an object that it cannot parse, or that a checkpoint which it cannot read may name.
package upkeep

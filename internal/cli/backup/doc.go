// Package backup is the command `ottla backup`.
//
// Called by cli. It reads the flags, opens the store and the client settings, runs a procedure of
// internal/backup on the real environment, and prints its result.
//
// Never decides what a checkpoint holds.
package backup

// Package cleaner compacts logs (KIP-58, KIP-354, KIP-534). It picks the dirtiest logs, and rewrites
// their segments other than the active one, in throttled steps. logdir.Manager starts it. Package
// compaction decides which records stay, and storage.Log swaps the files.
//
// Never touches the active segment, or a record above the last stable offset.
package cleaner

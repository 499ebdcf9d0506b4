// Package archive is the stored format of a backup: its object keys, its checkpoints, and the reading of both.
//
// Called by the backup's writer, its restore and its upkeep, each on its task.
//
// Never overwrites an object, and never takes an object that it cannot parse for an absent one. No key
// contains a name of the cluster. docs/formats.md specifies the format.
package archive

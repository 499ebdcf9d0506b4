// Package features owns the finalized feature levels, including metadata.version, and validates
// updates to them.
//
// Called by controller and the other managers, on the controller's queue.
//
// Never stores kraft.version, which raft keeps in control records.
//
// Sources: KIP-584 (feature versions), KIP-778 (upgrades), KIP-1022 (feature dependencies).
package features

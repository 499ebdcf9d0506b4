// Package format owns the initial contents of a node's log directories, meta.properties and the
// bootstrap snapshot, and the checks that a node makes on them at every start.
//
// Called by node (Verify), by the server command for its default directory (Standalone), and by the
// storage tool.
//
// Never formats a directory twice, and never touches records.
//
// Start at format.go, which is Kafka's Formatter. ensemble.go compares the directories, like
// MetaPropertiesEnsemble. features.go, scram.go and voters.go build the bootstrap snapshot. founding.go has the stored
// side of --found-or-join.
//
// Sources: KIP-631 (formatting), KIP-853 (voters in the bootstrap snapshot), KIP-858 (directory
// ids), KIP-900 (SCRAM credentials), KIP-1022 (features).
package format

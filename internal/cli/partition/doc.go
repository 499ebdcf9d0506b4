// Package partition owns the tools that act on single partitions: where they are and should be (reassign-partitions,
// log-dirs), who leads them (leader-election), and their offsets (get-offsets, delete-records).
//
// Called by cli through the table of tools.
//
// Never acts on a part of an invalid file.
package partition

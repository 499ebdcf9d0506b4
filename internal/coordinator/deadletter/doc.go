// Package deadletter owns the format of a share group's dead letters (KIP-1191), and the name of the internal topic that
// takes them if the group has no topic of its own, or cannot write it.
//
// Used by the partition leader that writes letters, and by the broker and the tool that read them.
//
// Never does I/O.
package deadletter

// Package process implements env for a node that shares its process with other nodes, and lets a
// test treat it as a separate process: freeze it (SIGSTOP), cut it off from the network, or kill it
// (SIGKILL).
//
// Called by ottlatest. It wraps env/real, whose clock, files and connections it uses.
//
// Never interrupts a running function: a frozen node blocks at its next event or file access. A
// killed node's writes are kept, as the page cache outlives a process.
package process

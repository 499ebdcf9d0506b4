// Package sim implements env for simulated nodes. A World has one scheduler and virtual time,
// machines whose disks lose unsynced data, and a network that delays, resets and partitions.
//
// Called by internal/sim and by the tests of every core. Everything runs on the caller's goroutine:
// World.Step pops the next event from a heap and runs it to completion.
//
// Never starts a goroutine, reads a real clock or uses an unseeded random number, so a seed always
// gives the same trace. World.Hash covers every event, frame and log line. Each kind of fault draws
// from its own random stream, so changing one kind does not disturb the others.
//
// # Time
//
// An event takes no virtual time, but a queue needs some microseconds between functions, and an
// fsync takes the time that DiskFaults sets. A machine has a single CPU: while one event waits for
// the disk, all of the node's other events wait too. A slow disk therefore hangs the node.
//
// # Crashes
//
// A Node is one incarnation of a machine. Crash cuts the power: queues, timers and connections
// vanish, and the disk keeps the synced data and a random part of the rest. Kill ends the process
// and preserves the page cache. Restart creates the next incarnation. CrashAfter and KillAfter stop
// the node between two operations inside an event; a panic then unwinds the rest of that event, and
// the scheduler recovers from it.
//
// # Reading a trace
//
// Each event has one line: virtual time in seconds, the machine, the kind and the name.
//
//	12.034512 n1     queue    raft/fetch
//	12.034544 n1     write    n1:30001>n2:9093 #12 81 B
//	12.034803 n2     deliver  n1:30001>n2:9093 #12 81 B
//
// Sources: the simulators of FoundationDB and TigerBeetle (VOPR); pebble's crashable file system.
package sim

// Package restore brings the topics of one checkpoint back into an Ottla cluster, with the same offsets.
//
// Called by `ottla backup restore` and by the simulator, on a task. plan.go decides what to restore, server.go
// serves that as a read-only cluster of one broker, and run.go has a mirror copy it. offsets.go and
// retention.go change groups and topics that the cluster has.
//
// Never deletes or overwrites a topic, a record, an ACL or a quota. In the store it only adds and removes its
// own hold.
//
// # Reading in the store's order
//
// A restore can neither read partition by partition, nor keep all extents in memory. So it makes two
// passes.
//
// The plan walks back through the checkpoints until it has extents for all of each partition
// (backup/archive/index.go). It keeps only a summary in memory. The extents go into a temporary file of
// up to 256 MiB, or a twentieth of the free space, and those that do not fit are read again later.
//
// The reader walks forward, and fetches the needed extents of an object with one ranged read, unless
// more than 1 MiB lies between them (backup/restore/reader.go). Each extent waits in its partition's
// queue until the mirror has fetched it. The reader pauses while the queues hold 64 MiB.
//
// A partition that goes back, or that no broker has fetched for 10 s while others waited, catches up on
// its own.
package restore

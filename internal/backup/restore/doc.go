// Package restore brings the topics of one checkpoint back into an Ottla cluster, with the same offsets.
//
// Called by `ottla backup restore` and by the simulator, on a task. plan.go decides what to restore, server.go
// serves that as a read-only cluster of one broker, and run.go has a mirror copy it. offsets.go and
// retention.go change groups and topics that the cluster has.
//
// Never deletes or overwrites a topic, a record, an ACL or a quota. In the store it only adds and removes its
// own hold.
package restore

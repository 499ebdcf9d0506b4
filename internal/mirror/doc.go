// Package mirror copies topics and group offsets from another Kafka cluster, with the same offsets, and
// promotes the copies to ordinary topics (docs/design/mirroring.md).
//
// Called by the metadata loader and by the server, for the private Mirror API. A broker has one Service,
// a core whose state only its queue touches. The fetch path is made of events. All else is a procedure that takes
// a task, tk, and reads from top to bottom; the Service's state can change at each call that gets tk.
//
// Never writes to a source. Never deletes a record that the source still has. A partition that differs from
// its source stops; only a failback truncates, and it sets the records aside. Posts no event while the cluster
// has no mirror.
package mirror

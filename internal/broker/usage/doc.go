// Package usage is a broker's part in continuous balancing: it reports the broker's disks to the
// active controller, and moves replicas between its log directories as the balancer's ledger says.
//
// Called by the metadata loader. The work runs on an env.Queue, and what touches a disk in a
// background job.
//
// Never decides a move. While ottla.balancer.enable is off and the ledger is empty, it sets no
// timer and sends nothing.
package usage

// Package mirror is the command mirror: it creates, shows, promotes and verifies mirrors of other clusters.
//
// Called by package cli. The brokers do the work, through the private Mirror API; only verify reads the
// two clusters itself, as a consumer.
//
// Never keeps state of its own, so an interrupted command can be run again from any machine.
package mirror

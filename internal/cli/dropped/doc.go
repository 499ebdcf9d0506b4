// Package dropped prints the jobs that a share group has given up. It finds them by their dead letters, in the internal topic
// and in the group's own.
//
// Called by share-groups --dropped.
//
// Never changes the cluster, never prints another record in place of a job that is gone, and never moves a saved position
// past a job that it could still have read.
package dropped

// Package repair owns the search for damage in a broker's logs, and its repair from other replicas.
// scrubber.go reads all logs in the background. Each segment that the scrubber or a reader finds fault
// with becomes a job (job.go), which fetches the lost batches (peers.go) and replaces the segment.
// Package scrub does the work on the files.
//
// Called by node, and by any goroutine whose read meets damage. The scrubber is one chain of background
// steps and the jobs are another, so at most one segment is being repaired at a time.
//
// Never removes a good batch, and never gives up on a damaged one: a job is retried until its segment
// is repaired or has left the log, or until an operator discards the damage (discard.go).
package repair

// Package samples keeps the last hour of a node's traffic and partitions, and joins the hours of several nodes.
//
// Called by inspect, which takes a sample every Interval and saves them in a file, and by console, which draws them.
//
// Never reads a clock or touches a disk, and never fills a gap: an interval without a sample stays unknown. An idle
// topic takes no memory, and a full ring takes at most 4.6 MB.
package samples

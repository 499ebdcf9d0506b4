// Package earlyfencing detects that a broker's process has exited before its session expires. The
// controller then fences the broker, or lets its restarted process register, without waiting for
// the session. Kafka has no counterpart; docs/design/2-controller.md gives the reasoning.
//
// Called by controller, on its queue. Probes run asynchronously and post their results to that
// queue.
//
// Never writes records, and never treats silence alone as proof of an exit.
package earlyfencing

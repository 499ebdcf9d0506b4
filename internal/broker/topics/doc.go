// Package topics holds the broker's rules for topic names, and creates topics on first use.
//
// Called by the broker's handlers and by coordhost, from any goroutine.
//
// Never waits for a topic to exist: clients retry.
package topics

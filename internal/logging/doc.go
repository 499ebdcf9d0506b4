// Package logging owns the log levels of a node, which clients read and change through the
// BROKER_LOGGER config resource (KIP-412).
//
// Called by node, which wraps the logger of its env, and by the config handlers of broker.
//
// Never formats a line: it decides which records reach the wrapped handler. Its Queue keeps a blocked
// output from stopping the node.
package logging

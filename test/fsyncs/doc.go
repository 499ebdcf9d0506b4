// Package fsyncs counts the fsyncs in series that a client waits for, on three brokers that fsync every write.
package fsyncs

// Package conformance runs Apache Kafka's own integration tests against Ottla processes.
//
// The Java code in java/ rewrites Kafka's server classes so that they start, stop and inspect an
// Ottla node. testdata/classes.txt lists the test classes, and testdata/failures.txt the cases that
// are expected to fail. test/README.md has the command.
package conformance

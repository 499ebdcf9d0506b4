// Package migrate is ottla migrate check, which says what would block or change if Ottla replaced
// one node of a running Kafka cluster.
//
// Settings and directories go through the server's own checks; the package has no list of supported
// features. It never changes the cluster or a file, and never prints a secret.
package migrate

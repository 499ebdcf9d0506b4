// Package topicname holds the rules for topic names (Kafka's Topic class).
//
// Called by replication and configs. Its functions are pure.
//
// Never reads the cluster's metadata.
package topicname

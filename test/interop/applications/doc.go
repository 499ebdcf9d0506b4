// Package applications runs applications on Kafka's Java clients (Apps.java) against Ottla and
// against mixed clusters: exactly-once copies, Kafka Streams word counts and a share consumer.
// Its tests need the build tag interop.
package applications

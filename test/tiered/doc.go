// Package tiered tests and measures tiered storage with real clients. Under the build tag interop it
// also uses SeaweedFS, whose weed must be on the PATH, and Apache Kafka.
package tiered

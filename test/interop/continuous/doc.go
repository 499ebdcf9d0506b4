// Package continuous tests continuous balancing and safe-to-stop on real processes, alone and beside
// Apache Kafka. It needs the tag interop.
package continuous

// Package zookeeper creates a cluster with Kafka 3.9.1 under ZooKeeper, migrates it to KRaft
// (KIP-866), and follows the guide from docs/guide/migrate-in-place.md to finish-a-migration.md.
//
// Run with go test -tags interop ./test/interop/zookeeper. It needs Java, and Maven for the jars.
package zookeeper

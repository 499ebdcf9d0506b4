// Package text gives seeded random text to Kafka's own parsers and to Ottla's, and compares the
// results: setting values, listener names, environment variables and ACL hosts.
//
// Run with go test -tags interop ./test/interop/text. KAFKA_LIBS names the directory of Kafka's jars.
package text

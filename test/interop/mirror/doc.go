// Package mirror mirrors real Apache Kafka clusters to Ottla, promotes the mirrors, and lets Kafka take
// the result over.
//
//	KAFKA_LIBS=$(test/interop/libs.sh) go test -tags interop -v ./test/interop/mirror
package mirror

// Package rebalance takes clusters of real processes from 3 brokers to 6 and back with `ottla rebalance`,
// under acks=all load, and kills the tool and the active controller on each way.
//
//	go test -count=1 -tags interop -v ./test/interop/rebalance               # Ottla, plain and secured
//	go test -count=1 -tags interop -v ./test/interop/rebalance -args -kafka  # Apache Kafka 4.4.0 instead
package rebalance

// Package clientsuites runs the test suites of librdkafka, franz-go, sarama and kafka-python against Ottla processes.
//
// fetch.sh takes each suite from its package, and builds it. The suite then runs unchanged, in a network
// namespace that has only loopback. testdata/failures.txt lists the tests that fail or cannot run, and
// test/README.md has the command.
package clientsuites

// Package console measures what the metrics endpoint and the web console cost a node. Each
// benchmark runs `ottla server` with its built-in configuration but without fsyncs, and needs Linux:
//
//	TMPDIR=/dev/shm go test ./bench/console -bench . -benchtime 5x
package console

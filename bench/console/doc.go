// Package console measures what the metrics endpoint and the web console cost a node. Each
// benchmark runs `ottla server` with its built-in configuration, and needs Linux:
//
//	go test ./bench/console -bench . -benchtime 10x
package console

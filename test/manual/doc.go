// Package manual tests the pages under docs against real processes. It runs the commands of the
// how-to pages, and generates the command and metric references:
//
//	go test ./test/manual -run Reference -rewrite
package manual

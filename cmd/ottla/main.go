// Command ottla is a Kafka 4.4 cluster as one static binary: server and tools.
//
// The directive repeats that of go.mod, which go install ignores when it is given a version.
//
//go:debug x509negativeserial=1
package main

import (
	"os"

	"github.com/ottla-io/ottla/internal/cli"
)

func main() { os.Exit(cli.Main(os.Args, os.Stdin, os.Stdout, os.Stderr)) }

//go:build interop

package security

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

var rewrite = flag.Bool("rewrite", false, "record Kafka's responses in "+matrixFile)

// The file that TestMatrix compares with is what Kafka responds.
func TestMatrixOfKafka(t *testing.T) {
	c := servertest.New(t, matrixSettings()...)
	c.Format(t)
	servertest.StartJVM(t).StartKafka(t, c)
	lines := runMatrix(t, c.Bootstrap, c.Controller)
	if *rewrite {
		check(t, os.WriteFile(matrixFile, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
	}
	compareMatrix(t, lines)
}

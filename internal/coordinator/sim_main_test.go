package coordinator_test

import (
	"testing"

	"github.com/ottla-io/ottla/test/support/findings"
	"github.com/ottla-io/ottla/test/support/simtest"
)

func TestMain(m *testing.M) { simtest.Main(m) }

func TestFindings(t *testing.T) { findings.Replay(t) }

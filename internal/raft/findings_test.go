package raft_test

import (
	"testing"

	"github.com/ottla-io/ottla/test/support/findings"
)

func TestFindings(t *testing.T) { findings.Replay(t) }

package raft

import (
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/raft/voterset"
)

// Forwarding names for callers that have not moved to the subpackages yet.
var (
	NewVoterSet  = voterset.New
	OpenSnapshot = snapshot.Open
)

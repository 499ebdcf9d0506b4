package sim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/raft/raftlog"
)

// A node that has lost metadata is told to start with these settings. The retention that it remembers may be too short.
func TestTheAdvisedSettingsSuspendEveryRetention(t *testing.T) {
	r := newLeaderlessRun(t, 1, 1, strings.Split(raftlog.DeletionPause, " and ")...)
	r.produce(100, -1)
	r.must(r.SetClusterDefault("log.retention.bytes", "1"))
	r.setTopic("retention.ms", "1000")
	r.must(r.Shutdown(r.Broker(1)))
	r.start(1)
	r.RunFor(10 * time.Minute)
	r.wantOffsets("served", r.served(1), 0, 100)
}

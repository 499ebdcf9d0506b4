package lifecycle

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// A broker is ready when it is registered, caught up and unfenced, and as long as controllers hear of it.
func TestReadiness(t *testing.T) {
	lt := newLifecycleTest(t)
	caughtUp, fenced := false, false
	answer := func(req protocol.Request) (protocol.Response, error) {
		resp, err := good(5)(req)
		if h, ok := resp.(*protocol.BrokerHeartbeatResponse); ok {
			h.IsCaughtUp, h.IsFenced = caughtUp, h.IsFenced || fenced
		}
		return resp, err
	}
	lt.s.answer = failing(kerr.NotController.Code)
	for _, step := range []struct {
		change func()
		d      time.Duration
		want   string // of the reason; empty: ready
	}{
		{func() {}, time.Second, "not registered yet"},
		{func() { lt.s.answer = answer }, 2 * time.Second, "catching up"},
		{func() { caughtUp = true }, time.Second, "in the state RECOVERY"},
		{func() { lt.l.SetReadyToUnfence() }, time.Second, ""},
		{func() { lt.s.answer = failing(kerr.NotController.Code) }, 5 * time.Second, ""},
		{func() {}, 6 * time.Second, "no controller has answered"},
		{func() { lt.s.answer, fenced = answer, true }, 10 * time.Second, "is fenced"},
		{func() { fenced = false }, 3 * time.Second, ""},
		{func() { lt.l.Shutdown(time.Minute, func() {}) }, time.Second, "PENDING_CONTROLLED_SHUTDOWN"},
	} {
		step.change()
		lt.w.RunFor(step.d)
		got := ""
		if err := lt.l.NotReady(); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("at %v: %q, want %q", lt.w.Now().Round(time.Second), got, step.want)
		}
	}
}

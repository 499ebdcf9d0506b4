package rpc

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
)

func TestUnreachablePeerIsLoggedOnceAndLate(t *testing.T) {
	var trace strings.Builder
	w := sim.NewWorld(1, sim.Options{Trace: &trace})
	w.NewNode("a") // it never listens
	client := Dialer{}.NewClient(w.NewNode("b"), Peer{Name: "broker 7", Address: At("a:9092")})
	warningsAfter := func(seconds int) int {
		for range seconds {
			client.Send(protocol.NewMetadataRequest(), 12, time.Second, func(protocol.Response, error) {})
			w.RunFor(time.Second)
		}
		return strings.Count(trace.String(), "Another node is unreachable")
	}
	if n := warningsAfter(20); n != 0 {
		t.Errorf("%d warnings within the time of a restart, want none", n)
	}
	if n := warningsAfter(100); n != 1 || !strings.Contains(trace.String(), "broker 7") {
		t.Errorf("%d warnings after two minutes, want one that names the peer", n)
	}
}

func TestAPeerThatIsBeingSetUpGetsLonger(t *testing.T) {
	var trace strings.Builder
	w := sim.NewWorld(1, sim.Options{Trace: &trace})
	w.NewNode("a") // it never listens
	client := Dialer{IsSettingUp: func() bool { return true }}.NewClient(w.NewNode("b"), Peer{Address: At("a:9093")})
	for minute := 1; minute <= 11; minute++ {
		for range 6 {
			client.Send(protocol.NewMetadataRequest(), 12, time.Second, func(protocol.Response, error) {})
			w.RunFor(10 * time.Second)
		}
		if hasWarned := strings.Contains(trace.String(), "Another node is unreachable"); hasWarned != (minute > 10) {
			t.Fatalf("after %d minutes, warned: %t", minute, hasWarned)
		}
	}
}

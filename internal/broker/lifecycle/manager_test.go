package lifecycle

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

const properties = `
process.roles=broker
node.id=1
controller.quorum.bootstrap.servers=localhost:19093
controller.listener.names=CONTROLLER
`

// script is a controller that answers as a test says.
type script struct {
	w      *sim.World
	n      *sim.Node
	lines  []string // requests, with the time
	answer func(req protocol.Request) (protocol.Response, error)
}

func (s *script) Send(_ *rpc.Context, req protocol.Request, _ int16, done func(protocol.Response, error)) {
	line := "register"
	if h, ok := req.(*protocol.BrokerHeartbeatRequest); ok {
		line = fmt.Sprintf("heartbeat epoch=%d", h.BrokerEpoch)
		if h.WantFence {
			line += " wantFence"
		}
		if h.WantShutDown {
			line += " wantShutDown"
		}
		if len(h.OfflineLogDirs) > 0 {
			line += fmt.Sprintf(" offline=%d", len(h.OfflineLogDirs))
		}
		if len(h.CordonedLogDirs) > 0 {
			line += fmt.Sprintf(" cordoned=%d", len(h.CordonedLogDirs))
		}
	}
	s.lines = append(s.lines, fmt.Sprintf("%s %s", s.w.Now().Round(time.Millisecond), line))
	resp, err := s.answer(req)
	if resp == nil && err == nil {
		return // never
	}
	s.n.AfterFunc(time.Millisecond, func() { done(resp, err) })
}

func (s *script) take() string {
	out := strings.Join(s.lines, "\n")
	s.lines = nil
	return out
}

// good answers registrations with epoch, and heartbeats with a broker that is caught up and unfenced.
func good(epoch int64) func(protocol.Request) (protocol.Response, error) {
	return func(req protocol.Request) (protocol.Response, error) {
		switch req := req.(type) {
		case *protocol.BrokerRegistrationRequest:
			r := protocol.NewBrokerRegistrationResponse()
			r.BrokerEpoch = epoch
			return r, nil
		case *protocol.BrokerHeartbeatRequest:
			r := protocol.NewBrokerHeartbeatResponse()
			r.IsCaughtUp, r.IsFenced = true, req.WantFence
			return r, nil
		}
		return nil, errors.New("what is this")
	}
}

func failing(code int16) func(protocol.Request) (protocol.Response, error) {
	return func(req protocol.Request) (protocol.Response, error) {
		if _, ok := req.(*protocol.BrokerRegistrationRequest); ok {
			r := protocol.NewBrokerRegistrationResponse()
			r.ErrorCode = code
			return r, nil
		}
		r := protocol.NewBrokerHeartbeatResponse()
		r.ErrorCode = code
		return r, nil
	}
}

type lifecycleTest struct {
	*testing.T
	w       *sim.World
	s       *script
	l       *Manager
	running []string
}

func newLifecycleTest(t *testing.T) *lifecycleTest {
	// Events take no time here, so that a trace shows the delays alone.
	w := sim.NewWorld(1, sim.Options{SchedulingDelay: time.Nanosecond})
	n := w.NewNode("n1")
	s := &script{w: w, n: n, answer: good(5)}
	lt := &lifecycleTest{T: t, w: w, s: s}
	entries, errs := config.ParseProperties("server.properties", []byte(properties))
	cfg, err := config.New(entries)
	if len(errs) > 0 || err != nil {
		t.Fatal(errs, err)
	}
	delta := image.NewDelta(image.Empty)
	if err := delta.Replay(&metadata.RegisterBrokerRecord{BrokerId: cfg.NodeID}); err != nil {
		t.Fatal(err)
	}
	loaded := delta.Apply(image.Provenance{})
	lt.l = New(Options{
		Env: n, Config: cfg, ClusterID: "c", Channel: s, LogDirs: []uuid.UUID{{2}, {1}},
		LoadedImage: func() *image.Image { return loaded }, Image: func() *image.Image { return image.Empty },
	})
	lt.l.unfencedInImage = func() bool { return true }
	lt.l.SetPreviousEpoch(3)
	lt.l.Start(func(err error) { lt.running = append(lt.running, fmt.Sprint(err)) })
	return lt
}

func (lt *lifecycleTest) expect(d time.Duration, want string) {
	lt.Helper()
	lt.w.RunFor(d)
	if diff := cmp.Diff(strings.TrimSpace(want), lt.s.take()); diff != "" {
		lt.Errorf("(-want +got):\n%s", diff)
	}
}

func TestHeartbeats(t *testing.T) {
	lt := newLifecycleTest(t)
	lt.expect(5*time.Second, `
0s register
1ms heartbeat epoch=5 wantFence
2.002s heartbeat epoch=5 wantFence
4.003s heartbeat epoch=5 wantFence`)
	lt.l.SetReadyToUnfence() // told at once, and then at the pace of heartbeats
	lt.expect(5*time.Second, `
5s heartbeat epoch=5
7.001s heartbeat epoch=5
9.002s heartbeat epoch=5`)
	if diff := cmp.Diff([]string{"<nil>"}, lt.running); diff != "" {
		t.Error(diff)
	}
	lt.l.DirectoryOffline(uuid.UUID{1})
	lt.expect(time.Second, `10s heartbeat epoch=5 offline=1`)
	lt.l.resendRegistration()
	lt.expect(500*time.Millisecond, "11s register\n11.001s heartbeat epoch=5 offline=1")
}

// A change of the cordoned directories triggers a heartbeat at once; an unchanged set does not.
func TestCordonedDirectoriesAreReported(t *testing.T) {
	lt := newLifecycleTest(t)
	lt.l.cordoningSupported = func() bool { return true }
	lt.l.SetReadyToUnfence()
	lt.expect(time.Second, "0s register\n1ms heartbeat epoch=5\n2ms heartbeat epoch=5")
	lt.l.CordonDirectories([]uuid.UUID{{1}, {2}})
	lt.expect(500*time.Millisecond, "1s heartbeat epoch=5 cordoned=2")
	lt.l.CordonDirectories([]uuid.UUID{{1}, {2}})
	lt.expect(500*time.Millisecond, "")
	lt.l.CordonDirectories(nil)
	lt.expect(500*time.Millisecond, "2s heartbeat epoch=5")
}

// A broker exits if it cannot report a failed directory, and keeps running if it can.
func TestUnreportedDirectoryFailureStopsTheBroker(t *testing.T) {
	lt := newLifecycleTest(t)
	var faults []string
	lt.l.onFault = func(err error) { faults = append(faults, lt.w.Now().Round(time.Second).String()+" "+err.Error()) }
	lt.w.RunFor(5 * time.Second)
	lt.l.DirectoryOffline(uuid.UUID{1})
	lt.w.RunFor(time.Minute)
	if len(faults) > 0 {
		t.Errorf("the controller knows: %v", faults)
	}
	lt.s.answer = failing(kerr.NotController.Code)
	lt.l.DirectoryOffline(uuid.UUID{2})
	lt.w.RunFor(time.Minute)
	want := []string{"1m35s log directory " + (uuid.UUID{2}).String() + " failed and no controller acknowledged that within " +
		"log.dir.failure.timeout.ms; the broker stops so that its partitions get new leaders"}
	if diff := cmp.Diff(want, faults); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestNotCaughtUpYet(t *testing.T) {
	lt := newLifecycleTest(t)
	lt.s.answer = func(req protocol.Request) (protocol.Response, error) {
		resp, err := good(5)(req)
		if h, ok := resp.(*protocol.BrokerHeartbeatResponse); ok {
			h.IsCaughtUp = lt.w.Now() > 20*time.Millisecond
		}
		return resp, err
	}
	lt.expect(time.Second, `
0s register
1ms heartbeat epoch=5 wantFence
12ms heartbeat epoch=5 wantFence
23ms heartbeat epoch=5 wantFence`)
}

func TestFailuresAreRetriedWithBackOff(t *testing.T) {
	lt := newLifecycleTest(t)
	lt.s.answer = failing(kerr.DuplicateBrokerRegistration.Code)
	lt.expect(time.Second, `
0s register
101ms register
302ms register
703ms register`)
	lt.s.answer = good(6)
	lt.expect(time.Second, `
1.504s register
1.505s heartbeat epoch=6 wantFence`)
	lt.s.answer = func(protocol.Request) (protocol.Response, error) { return nil, channel.ErrNoController }
	lt.expect(2*time.Second, `
3.506s heartbeat epoch=6 wantFence
3.607s heartbeat epoch=6 wantFence
3.808s heartbeat epoch=6 wantFence`)
	// The controller does not know us any more: the same incarnation registers again.
	lt.s.answer = failing(kerr.BrokerIdNotRegistered.Code)
	lt.expect(time.Second, `
4.209s heartbeat epoch=6 wantFence`)
	lt.s.answer = good(9)
	lt.expect(time.Second, `
5.01s register
5.011s heartbeat epoch=9 wantFence`)
	// An incarnation before us has our place: it registered late. A broker that is not registered at all was removed on purpose, and does not.
	lt.s.answer = failing(kerr.StaleBrokerEpoch.Code)
	lt.w.RunFor(2 * time.Second)
	if got := lt.s.take(); strings.Contains(got, "register") {
		t.Errorf("after it was unregistered:\n%s", got)
	}
	lt.l.registeredIncarnation = func() uuid.UUID { return uuid.UUID{1} }
	lt.w.RunFor(10 * time.Second)
	if got := lt.s.take(); !strings.Contains(got, "register") {
		t.Errorf("did not register again:\n%s", got)
	}
}

func TestGivesUpWithoutRegistration(t *testing.T) {
	lt := newLifecycleTest(t)
	lt.s.answer = failing(kerr.DuplicateBrokerRegistration.Code)
	lt.w.RunFor(59 * time.Second)
	if lt.running != nil {
		t.Fatalf("%v", lt.running)
	}
	lt.w.RunFor(2 * time.Second)
	if diff := cmp.Diff([]string{errRegistrationTimeout.Error() + " (1m0s): DUPLICATE_BROKER_REGISTRATION"}, lt.running); diff != "" {
		t.Error(diff)
	}
	lt.s.take()
	shutdowns := 0
	lt.l.Shutdown(0, func() { shutdowns++ })
	lt.expect(time.Minute, "")
	if shutdowns != 1 {
		t.Errorf("the shutdown has finished %d times", shutdowns)
	}
}

// A broker starts serving when its own image shows it unfenced, not when the heartbeat response
// does.
func TestRunningWaitsForTheImageToShowUnfencing(t *testing.T) {
	lt := newLifecycleTest(t)
	listed := false
	lt.l.unfencedInImage = func() bool { return listed }
	lt.l.SetReadyToUnfence()
	lt.w.RunFor(time.Second)
	if lt.running != nil || lt.l.state != Recovery {
		t.Fatalf("state %s, %v", lt.l.state, lt.running)
	}
	listed = true
	lt.w.RunFor(2 * catchUpDelay)
	if len(lt.running) != 1 || lt.l.state != Running {
		t.Errorf("state %s, %v", lt.l.state, lt.running)
	}
}

func TestShutdown(t *testing.T) {
	run := func(t *testing.T) *lifecycleTest {
		lt := newLifecycleTest(t)
		lt.l.SetReadyToUnfence()
		lt.w.RunFor(time.Second)
		if lt.l.state != Running {
			t.Fatalf("state %s", lt.l.state)
		}
		lt.s.take()
		return lt
	}
	t.Run("the controller takes its time", func(t *testing.T) {
		lt := run(t)
		ended := 0
		for range 2 {
			lt.l.Shutdown(0, func() { ended++ })
		}
		lt.expect(4*time.Second, `
1s heartbeat epoch=5 wantShutDown
1.051s heartbeat epoch=5 wantShutDown
3.052s heartbeat epoch=5 wantShutDown`)
		lt.s.answer = func(protocol.Request) (protocol.Response, error) {
			r := protocol.NewBrokerHeartbeatResponse()
			r.ShouldShutDown = true
			return r, nil
		}
		lt.expect(4*time.Second, `5.053s heartbeat epoch=5 wantShutDown`)
		if ended != 2 || lt.l.state != ShuttingDown {
			t.Errorf("ended %d, state %s", ended, lt.l.state)
		}
	})
	t.Run("the controller never answers", func(t *testing.T) {
		lt := run(t)
		lt.s.answer = func(protocol.Request) (protocol.Response, error) { return nil, nil }
		ended := false
		lt.l.Shutdown(3*time.Second, func() { ended = true })
		lt.w.RunFor(2900 * time.Millisecond)
		if ended {
			t.Fatal("too early")
		}
		lt.w.RunFor(200 * time.Millisecond)
		if !ended {
			t.Error("does not end")
		}
	})
	t.Run("the last controller goes", func(t *testing.T) { // that one is waited for as long as a session lasts, not for minutes
		lt := run(t)
		ended := false
		lt.l.Shutdown(5*time.Minute, func() { ended = true })
		lt.w.RunFor(20 * time.Second) // it answers, and does not let go
		if ended {
			t.Fatal("ended while the controller answered")
		}
		lt.s.answer = func(protocol.Request) (protocol.Response, error) { return nil, channel.ErrNoController }
		lt.w.RunFor(6 * time.Second)
		if ended {
			t.Fatal("too early")
		}
		lt.w.RunFor(4 * time.Second)
		if !ended {
			t.Error("does not end")
		}
	})
	t.Run("before it runs", func(t *testing.T) {
		lt := newLifecycleTest(t)
		lt.w.RunFor(time.Second)
		ended := false
		lt.l.Shutdown(0, func() { ended = true })
		lt.w.RunFor(time.Millisecond)
		if !ended || len(lt.running) != 1 || lt.running[0] == "<nil>" {
			t.Errorf("ended %v, running %v", ended, lt.running)
		}
	})
}

func TestRareHeartbeatsGetAWarning(t *testing.T) {
	for session, want := range map[string]bool{"1000": true, "3999": true, "4000": false, "9000": false} {
		entries, _ := config.ParseProperties("server.properties", []byte(properties+"broker.session.timeout.ms="+session))
		cfg, err := config.New(entries)
		if err != nil {
			t.Fatal(err)
		}
		var trace strings.Builder
		New(Options{Env: sim.NewWorld(1, sim.Options{Trace: &trace}).NewNode("n1"), Config: cfg})
		if warned := strings.Contains(trace.String(), "lower broker.heartbeat.interval.ms"); warned != want {
			t.Errorf("a session of %s ms: warned is %t, want %t", session, warned, want)
		}
	}
}

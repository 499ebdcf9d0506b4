package quota

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
)

var app = ClientOf("User:billing", "app")

func newManager(t *testing.T, kind Kind, rate float64) (*Manager, *time.Duration) {
	entries, _ := config.ParseProperties("test", []byte("process.roles=broker\nnode.id=1\ncontroller.listener.names=C\ncontroller.quorum.voters=2@c:1\n"))
	n, err := config.New(entries)
	if err != nil {
		t.Fatal(err)
	}
	var now time.Duration
	m := NewManager(n, func() time.Duration { return now })
	m.Set(kind, Rates{{ClientID: Default()}: rate})
	return m, &now
}

func TestPrecedence(t *testing.T) {
	user, id := Named(app.User), Named(app.ClientID)
	rates := Rates{{User: Named("other")}: -1, {ClientID: Named("")}: -1}
	if _, _, ok := rates.resolve(app); ok {
		t.Fatal("another client's quota applies")
	}
	for i, c := range []struct { // weakest first
		entity Entity
		group  Client
	}{
		{Entity{ClientID: Default()}, Client{ClientID: app.ClientID}},
		{Entity{ClientID: id}, Client{ClientID: app.ClientID}},
		{Entity{User: Default()}, Client{User: app.User}},
		{Entity{User: Default(), ClientID: Default()}, app},
		{Entity{User: Default(), ClientID: id}, app},
		{Entity{User: user}, Client{User: app.User}},
		{Entity{User: user, ClientID: Default()}, app},
		{Entity{User: user, ClientID: id}, app},
	} {
		rates[c.entity] = float64(i + 1)
		if rate, group, _ := rates.resolve(app); rate != float64(i+1) || group != c.group {
			t.Errorf("%+v: rate %v, shared by %+v", c.entity, rate, group)
		}
	}
}

// A client that waits out each throttle time gets its rate, whatever the size of its requests.
func TestRateHolds(t *testing.T) {
	for _, size := range []float64{100, 7000, 50_000} {
		for _, force := range []bool{true, false} {
			m, now := newManager(t, Fetch, 1000)
			used := 0.0
			for *now < time.Hour {
				delay := m.charge(Fetch, app, size, force)
				if *now += delay; force || delay == 0 {
					used += size
				}
			}
			if rate := used / now.Seconds(); rate < 990 || rate > 1010 {
				t.Errorf("requests of %v, forced %t: %v per second", size, force, rate)
			}
		}
	}
}

func TestRequestTimeIsThrottledForOneWindowAtMost(t *testing.T) {
	m, now := newManager(t, RequestTime, 1)
	first := m.Charge(RequestTime, app, 1e6)
	*now += 11 * time.Second
	if later := m.Charge(RequestTime, app, 0); first != time.Second || later != 0 {
		t.Errorf("throttled for %v, and 11 s later for %v", first, later)
	}
}

func TestIdleClientsAreForgotten(t *testing.T) {
	m, now := newManager(t, Produce, 1000)
	m.Charge(Produce, app, 1e9)
	for i := range 20 * minSweep {
		m.Charge(Produce, Client{ClientID: fmt.Sprint(i)}, 10)
		*now += time.Millisecond
	}
	if n := len(m.meters[Produce].buckets); n > minSweep || m.Charge(Produce, app, 0) == 0 {
		t.Errorf("%d buckets are kept, or a client's debt is not", n)
	}
}

func TestSharedRateHolds(t *testing.T) {
	m, now := newManager(t, Produce, 1000)
	ready, used := make([]time.Duration, 25), 0.0 // when each connection sends its next request
	for ; *now < time.Hour; used += 1000 {
		slices.Sort(ready)
		*now = ready[0]
		ready[0] += m.Charge(Produce, app, 1000)
	}
	if rate := used / now.Seconds(); rate < 990 || rate > 1020 {
		t.Errorf("%v per second", rate)
	}
}

func TestLoweringAQuotaCreatesNoDebt(t *testing.T) {
	for _, kind := range []Kind{Produce, Fetch, Mutations} {
		m, _ := newManager(t, kind, 128_000)
		m.Charge(kind, app, m.Burst(kind, app))
		m.Set(kind, Rates{{ClientID: Default()}: 1000})
		if delay := m.Charge(kind, app, 1000); delay != time.Second {
			t.Errorf("%s: one second's worth is throttled for %v", Keys[kind], delay)
		}
	}
}

// Producers that connect for a single request never wait out a throttle time.
func TestDebtExpires(t *testing.T) {
	m, now := newManager(t, Produce, 1000)
	var longest time.Duration
	for ; *now < 10*time.Hour; *now += time.Second {
		longest = max(longest, m.Charge(Produce, app, 2000))
	}
	*now += time.Minute
	if later := m.Charge(Produce, app, 0); longest > 2*time.Minute || later != 0 {
		t.Errorf("twice the rate is throttled for %v, and a minute after it for %v", longest, later)
	}
}

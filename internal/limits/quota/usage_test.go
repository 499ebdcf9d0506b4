package quota

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func limitedManager(now *time.Duration) *Manager {
	m := &Manager{now: func() time.Duration { return *now }}
	x := &m.meters[Fetch]
	x.burst = 10 * time.Second
	x.maxDelay = maxThrottle
	x.buckets = map[Client]*bucket{}
	m.Set(Fetch, Rates{{ClientID: Default()}: 100})
	return m
}

func TestUsageCoversTheQuotaWindow(t *testing.T) {
	now := time.Minute
	m := limitedManager(&now)
	m.Charge(Fetch, app, 1000)
	m.Charge(Fetch, app, 200)
	m.TryCharge(Fetch, app, 200) // refused for 4 s, and not used
	expect := func(want ...Usage) {
		t.Helper()
		if got := m.Usages(Fetch); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("at %v: got %v, want %v", now, got, want)
		}
	}
	group := Client{ClientID: "app"}
	expect(Usage{group, 120, 3 * time.Second})
	now += 11 * time.Second
	expect(Usage{Client: group})
	now += reportedFor
	expect()
}

func TestUsageIsBounded(t *testing.T) {
	now := time.Minute
	m := limitedManager(&now)
	for i := range maxReported + 50 {
		m.Charge(Fetch, Client{ClientID: fmt.Sprint(i, strings.Repeat("x", 1000))}, 10)
	}
	usages := m.Usages(Fetch)
	if len(usages) != maxReported+1 {
		t.Errorf("%d groups", len(usages))
	}
	for _, u := range usages {
		if len(u.ClientID) > maxReportedName || u.Client == others && u.Rate != 50 {
			t.Errorf("%+v", u)
		}
	}
}

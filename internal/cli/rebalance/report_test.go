package rebalance

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/cli/command"
)

// described is a survey of brokers 1 to n in the given racks, and of one partition of 60 bytes on 1 and 2.
func described(racks ...string) (*run, *survey, *strings.Builder) {
	out, s := &strings.Builder{}, &survey{}
	for i, rack := range racks {
		s.Brokers = append(s.Brokers, balance.Broker{ID: int32(i + 1), Rack: rack,
			Dirs: []balance.Dir{{Path: "/data", Capacity: 100}}})
	}
	s.Topics = []balance.Topic{{Name: "a", Partitions: []balance.Partition{
		{Leader: 1, Size: 60, Replicas: []balance.Replica{{Broker: 1}, {Broker: 2}}},
	}}}
	return &run{Streams: &command.Streams{Out: out, Err: out}, options: options{planner: balance.Defaults()}}, s, out
}

func TestRacksAndSpaceBlockAPlan(t *testing.T) {
	expect := func(err error, want string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	r, s, _ := described("east", "west", "east")
	blocked := func() error { return r.blockedError(s, r.plan(s, balance.AllGoals).Blocked) }
	s.Brokers[1].Drain = true
	expect(blocked(), "(a-0): too few racks")
	r.planner.FewerRacks = true
	expect(blocked(), "<nil>")
	s.Brokers[2].Dirs[0].Used = 30
	expect(blocked(), "too little disk space is left for their 60 B within 85% of each volume")
	s.Brokers[2].Rack = ""
	expect(r.checkRequest(s), "set broker.rack on broker 3")
}

func TestNamesCannotCommandTheTerminal(t *testing.T) {
	r, s, out := described("a\x1b[2J\tb", "%s\n", "Zürich")
	s.Brokers[2].Dirs = append(s.Brokers[2].Dirs, balance.Dir{Path: "/x\r\xff", Capacity: 100, Used: 99})
	r.printPlan(s, r.plan(s, balance.AllGoals))
	for _, want := range []string{`"a\x1b[2J\tb"`, `"%s\n"`, " Zürich ", `The volume of "/x\r\xff" on broker 3 is 99% full`} {
		if !strings.Contains(out.String(), want) || strings.ContainsAny(out.String(), "\x1b\r\t") {
			t.Errorf("want %s in:\n%s", want, out)
		}
	}
}

func TestSharedVolumes(t *testing.T) {
	type dir struct {
		host       string
		used, logs int64
	}
	for _, c := range []struct {
		name   string
		a, b   dir
		shared bool
	}{
		{"one machine's root disk", dir{"localhost", 400, 0}, dir{"127.0.0.2", 401, 5}, true},
		{"a volume with nothing but logs", dir{"h", 60, 50}, dir{"h", 60, 10}, true},
		{"equal machines", dir{"h1", 400, 0}, dir{"h2", 400, 0}, false},
		{"empty disks with reserved blocks", dir{"h", 50, 0}, dir{"h", 50, 0}, false},
		{"evenly filled disks", dir{"h", 450, 400}, dir{"h", 450, 400}, false},
		{"unevenly filled disks", dir{"h", 450, 100}, dir{"h", 250, 0}, false},
	} {
		d := &disks{
			dirs: map[int32][]balance.Dir{1: {{Capacity: 1000, Used: c.a.used}}, 2: {{Capacity: 1000, Used: c.b.used}}},
			logs: map[partition][]storedLog{{"a", 0}: {{broker: 1, size: c.a.logs}, {broker: 2, size: c.b.logs}}},
		}
		findSharedVolumes(d, map[int32]string{1: c.a.host, 2: c.b.host})
		if a, b := d.dirs[1][0].Volume, d.dirs[2][0].Volume; (a != "" && a == b) != c.shared {
			t.Errorf("%s: the volumes are %q and %q", c.name, a, b)
		}
	}
}

func TestAJournalOfAnotherFormatIsRefused(t *testing.T) {
	for _, state := range []string{"org.apache.kafka.", "v2.owner.1." + new(journal).encode(), "v1.owner.1.AAAA"} {
		if _, err := decodeJournal(state); err == nil {
			t.Errorf("%s was accepted", state)
		}
	}
}

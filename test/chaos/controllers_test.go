//go:build interop

package chaos

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/test/chaos/lab"
)

var (
	rounds = flag.Int("rounds", 10, "how many faults")
	seed   = flag.Uint64("seed", 1, "draws the faults")
	kafka  = flag.String("kafka", "", "ids of the nodes that are Apache Kafka's, with commas")
)

func TestMain(m *testing.M) {
	flag.Parse()
	lab.Main(m)
}

// world is three controllers and a broker, each on a host of its own.
type world struct {
	*beside.Quorum
	controllers []lab.Machine
	all         []*lab.Host
	random      *rand.Rand
}

func newWorld(t *testing.T) *world {
	t.Helper()
	dir := t.TempDir()
	ottla, err := beside.Ottla(dir)
	if err != nil {
		t.Fatal(err)
	}
	java := beside.Kafka(dir, os.Getenv("KAFKA_LIBS"))
	java.Heap = "256m"
	w := &world{random: rand.New(rand.NewPCG(*seed, 0))}
	var addrs []string
	var kinds []*beside.Kind
	for i, id := range []string{"101", "102", "103", "1"} {
		h, err := lab.NewHost()
		if err != nil {
			t.Fatal(err)
		}
		w.all = append(w.all, h)
		addrs = append(addrs, fmt.Sprintf("%s:%d", h.IP, 9093-i/3))
		kinds = append(kinds, ottla)
		if slices.Contains(strings.Split(*kafka, ","), id) {
			kinds[i] = java
		}
	}
	fsyncs, err := ottla.InitFsyncs(dir)
	if err != nil {
		t.Fatal(err)
	}
	w.Quorum, err = beside.NewQuorum(dir, kinds, addrs,
		append(fsyncs, "log.segment.delete.delay.ms=1000", "metadata.log.max.record.bytes.between.snapshots=100000")...)
	if err != nil {
		t.Fatal(err)
	}
	for i, n := range w.Nodes() {
		n.Under, n.Log = w.all[i].Run(), filepath.Join(dir, strconv.Itoa(int(n.ID))+".log")
		if i < 3 {
			w.controllers = append(w.controllers, lab.Machine{Node: n, Host: w.all[i]})
		}
	}
	t.Cleanup(func() {
		w.Stop()
		for _, n := range w.Nodes() {
			if text, _ := os.ReadFile(n.Log); t.Failed() {
				t.Logf("the end of the log of %d:\n%s", n.ID, text[max(0, len(text)-4000):])
			}
		}
	})
	if err := w.Start(); err != nil {
		t.Fatal(err)
	}
	return w
}

// draw chooses what happens next, and says to whom: the leader, a follower, or both.
func (w *world) draw() (name string, f lab.Fault) {
	leader, _ := w.Leader()
	i := w.random.IntN(3)
	if w.random.IntN(2) == 0 && leader != nil {
		i = int(leader.ID - 101)
	}
	m, other := w.controllers[i], w.controllers[(i+1+w.random.IntN(2))%3]
	who := "a follower"
	if m.Node == leader {
		who = "the leader"
	}
	rest := slices.DeleteFunc(slices.Clone(w.all), func(h *lab.Host) bool { return h == m.Host })
	switch w.random.IntN(8) {
	case 0, 1:
		f = lab.Kill(m)
	case 2, 3:
		f = lab.Freeze(m)
	case 4:
		f = lab.Isolate(m.Host, rest...)
	case 5:
		f = lab.CutOff(m.Host, rest...)
	case 6:
		f = lab.Deafen(m.Host, rest...)
	case 7: // the link between two of them, or two at once
		if w.random.IntN(2) == 0 {
			f = lab.Isolate(m.Host, other.Host)
			f.Name = "cut off from another"
		} else {
			f = lab.Both("killed, and another frozen", lab.Kill(m), lab.Freeze(other))
		}
	}
	return who + ": " + f.Name, f
}

// Controllers are killed, frozen and cut off, one after the other and sometimes two, while topics are created. What was acknowledged is
// there in the end, and the controllers have the same log.
func TestControllers(t *testing.T) {
	w := newWorld(t)
	l := startLoad(w.Broker.Addr)
	defer l.end()
	times := lab.Times{}
	_, first := w.Leader()
	for i := range *rounds {
		if _, _, err := w.Whole(time.Minute); err != nil {
			t.Fatal(err)
		}
		name, f := w.draw()
		lasts := time.Duration(200+w.random.IntN(4000)) * time.Millisecond
		gap := l.gap()
		if err := f.Begin(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lasts) // the fault
		if err := f.End(); err != nil {
			t.Fatal(err)
		}
		if err := l.flows(time.Minute); err != nil {
			t.Fatalf("round %d, %s for %s: %v", i, name, lasts, err)
		}
		times.Add(name, gap())
		lost, err := l.check(fmt.Sprintf("marker-%d", i))
		if err != nil {
			t.Fatalf("round %d, %s for %s: %v", i, name, lasts, err)
		}
		if len(lost) > 0 {
			t.Fatalf("round %d, %s for %s: acknowledged and lost: %v", i, name, lasts, lost)
		}
	}
	l.end()
	if lost, err := l.check("last"); err != nil || len(lost) > 0 {
		t.Errorf("acknowledged and lost: %v (%v)", lost, err)
	}
	_, last, err := w.Whole(time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	w.Stop()
	if err := sameLogs(w.Controllers); err != nil {
		t.Error(err)
	}
	t.Logf("%d rounds, %d epochs, %d topics acknowledged, %d requests without success; the longest time without an acknowledgement by fault:\n%s",
		*rounds, last-first, l.acknowledged, l.failed, times)
}

// sameLogs compares the batches that several nodes have in their metadata logs, as far as the shortest goes.
func sameLogs(nodes []*beside.Node) error {
	var all []map[int64]string
	for _, n := range nodes {
		batches, err := beside.Batches(n.Data)
		if err != nil {
			return err
		}
		all = append(all, batches)
	}
	common := 0
	for i, other := range all[1:] {
		for offset, batch := range all[0] {
			if b, ok := other[offset]; ok {
				common++
				if b != batch {
					return fmt.Errorf("the logs of %d and %d differ at offset %d", nodes[0].ID, nodes[i+1].ID, offset)
				}
			}
		}
	}
	if common == 0 {
		return errors.New("the logs have nothing in common")
	}
	return nil
}

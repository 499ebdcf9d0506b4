//go:build interop

package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/chaos/lab"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// onHosts starts a controller and three brokers, each on a machine of its own. The disks of the brokers have a size in megabytes.
func onHosts(t testing.TB, disk int) (*cluster, []*lab.Host) {
	t.Helper()
	var hosts []*lab.Host
	for range 4 {
		h, err := lab.NewHost()
		if err != nil {
			t.Fatal(err)
		}
		hosts = append(hosts, h)
	}
	cs, bs := servertest.NodesAt(t, []string{hosts[0].IP + ":9093"}, []string{hosts[1].IP + ":9092", hosts[2].IP + ":9092", hosts[3].IP + ":9092"}, settings...)
	for i, n := range slices.Concat(cs, bs) {
		n.Under = hosts[i].Run()
		remove, err := lab.Disk(n.Data, disk)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = remove() })
	}
	return start(t, slices.Concat(cs, bs)), hosts[1:]
}

// begin and end let a fault happen.
func (c *cluster) do(what func() error) {
	c.t.Helper()
	if err := what(); err != nil {
		c.t.Fatal(err)
	}
}

// Two brokers do not reach each other any more, while everybody else reaches both. Who leads throws the other one out of the ISR, and takes it back
// when the link is there again. Then the disk of a broker fills up: the two others take over, and with more space it rejoins.
func TestCutLinkAndFullDisk(t *testing.T) {
	c, hosts := onHosts(t, 300)
	l := c.load()
	l.flows()
	c.leads(1)
	c.leads(2)
	gap := l.gap()
	cut := lab.Isolate(hosts[0], hosts[1])
	c.do(cut.Begin)
	c.waitFor("1 and 2 follow each other no more", func() bool {
		d := c.details()
		for _, p := range d {
			if p.Leader == 1 && slices.Contains(p.ISR, 2) || p.Leader == 2 && slices.Contains(p.ISR, 1) || len(p.ISR) < 2 {
				return false
			}
		}
		return len(d) == partitions
	})
	l.flows()
	c.do(cut.End)
	c.whole()
	t.Logf("link cut: at most %s without any acknowledgement", gap().Round(time.Millisecond))

	gap = l.gap()
	b := c.brokers[2]
	filler := filepath.Join(b.Data, "filler")
	c.do(func() error { return fill(filler) })
	c.without(3)
	l.flows()
	t.Logf("disk full: at most %s without any acknowledgement", gap().Round(time.Millisecond))
	c.do(func() error { return os.Remove(filler) })
	c.whole() // without a restart
	l.flows()
	l.end()
	l.readBack()
	c.sameLogs(t)
	t.Logf("%d records", l.total())
}

// fill writes a file that takes all the room there is.
func fill(name string) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	for block := make([]byte, 1<<20); len(block) > 0; {
		if _, err := f.Write(block); err != nil {
			block = block[:len(block)/2]
		}
	}
	return nil
}

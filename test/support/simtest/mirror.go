package simtest

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/sim"
)

const MirrorName, sourceClusterID = "m", "AAAAAAAAAAAAAAAAAAAAAg"

// MirrorRun is two clusters in one world: dst, whose machines have the usual names, and src.
type MirrorRun struct {
	*envsim.World
	T        *testing.T
	Src, Dst *sim.Cluster
	Logged   []string // the lines of level WARN and above
}

func NewMirrorRun(t *testing.T, seed uint64, src, dst sim.Layout) *MirrorRun {
	t.Helper()
	r := &MirrorRun{T: t}
	common := []string{"offsets.topic.num.partitions=3", "ottla.log.scrub.enable=false"}
	src.Settings, dst.Settings = slices.Concat(common, src.Settings), slices.Concat(common, dst.Settings)
	var err error
	r.Dst, err = sim.NewClusterOf(seed, envsim.Options{TraceLength: Number(t, "OTTLA_SIM_TRACE", 0), OnLog: func(line slog.Record) {
		if line.Level >= slog.LevelWarn {
			r.Logged = append(r.Logged, line.Message)
		}
	}}, dst)
	if err != nil {
		t.Fatal(err)
	}
	r.World = r.Dst.World
	t.Cleanup(r.Release)
	r.Src = r.newSource(src, sourceClusterID)
	r.Must(errors.Join(r.Dst.StartAll(), r.Src.StartAll()))
	return r
}

// OneNode is the smallest layout.
func OneNode(settings ...string) sim.Layout {
	return sim.Layout{Controllers: 1, Brokers: 1, Combined: true, Settings: append([]string{"offsets.topic.replication.factor=1"}, settings...)}
}

// newSource formats a second cluster, with one controller.
func (r *MirrorRun) newSource(l sim.Layout, id string) *sim.Cluster {
	return r.NewSourceAs("source-", l, id)
}

// NewSourceAs formats a further cluster, whose machines have names with a prefix.
func (r *MirrorRun) NewSourceAs(prefix string, l sim.Layout, id string) *sim.Cluster {
	c := &sim.Cluster{World: r.World, Members: l.Members(), Layout: l.Drawn(r.Seed()), Conns: map[string]*rpc.Client{}}
	c.Client = r.NewNode(prefix + "client")
	for _, m := range c.Members {
		m.Name = prefix + m.Name
	}
	for _, m := range c.Members {
		r.Must(c.Configure(m))
		m.Machine = c.NewNode(m.Name)
		r.Format(c, m, id, "")
	}
	return c
}

// Format formats a member's log directories, whose paths get a suffix.
func (r *MirrorRun) Format(c *sim.Cluster, m *sim.Member, id, suffix string) {
	if suffix != "" {
		r.Must(c.Configure(m, "log.dirs="+sim.FirstDir+suffix))
	}
	var err error
	m.Machine.Do("format", func() {
		o := format.Options{Config: m.Config, ClusterID: id, Now: m.Machine.Now(), NoInitialControllers: !m.Controller}
		if m.Controller {
			o.InitialControllers = fmt.Sprintf("%d@%s:AAAAAAAAAAAAAAAAAAA10A", m.ID, m.ControllerAddr())
		}
		for _, dir := range m.Config.LogDirs {
			err = errors.Join(err, m.Machine.FS().MkdirAll(dir, 0o755))
		}
		_, formatErr := format.Format(m.Machine.FS(), m.Machine.Rand(), o)
		err = errors.Join(err, formatErr, m.Machine.FS().SyncDir("/"))
	})
	r.RunFor(10 * time.Millisecond)
	r.Must(err)
}

func (r *MirrorRun) Must(err error) {
	r.T.Helper()
	if err != nil {
		r.Report(r.T.Output(), Number(r.T, "OTTLA_SIM_TRACE", 0))
		r.T.Fatalf("seed %d: at %v: %v", r.Seed(), r.Now(), err)
	}
}

func (r *MirrorRun) Expect(ok bool, format string, args ...any) {
	r.T.Helper()
	if !ok {
		r.Must(fmt.Errorf(format, args...))
	}
}

// Refused expects an error that has the given text.
func (r *MirrorRun) Refused(err error, text string) {
	r.T.Helper()
	r.Expect(err != nil && strings.Contains(err.Error(), text), "got %v, want an error with %q", err, text)
}

// Await repeats a check for up to two minutes.
func (r *MirrorRun) Await(check func() error) {
	r.T.Helper()
	err := check()
	for deadline := r.Now() + 2*time.Minute; err != nil && r.Now() < deadline; err = check() {
		r.RunFor(500 * time.Millisecond)
	}
	r.Must(err)
}

// KnownImage returns the newest metadata of a running broker, which is empty if none runs.
func KnownImage(c *sim.Cluster) *image.Image { return cmp.Or(c.NewestImage(), image.Empty) }

// Entries returns the stored state of the mirrors.
func (r *MirrorRun) Entries() map[string]string {
	return KnownImage(r.Dst).Configs.Get(image.ResourceBroker, "-2")
}

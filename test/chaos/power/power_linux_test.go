package power

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/test/chaos/lab"
	"github.com/ottla-io/ottla/test/support/thorough"
)

var (
	seed     = flag.Uint64("seed", 1, "draws the nodes and the delays")
	binary   = flag.String("ottla", "", "the `binary` to test; without it, the checkout is built")
	noFsyncs = flag.Bool("no-fsyncs", false, "leave the fsyncs out, to see the test fail")

	earlierBinary = os.Getenv("OTTLA_EARLIER")
)

func TestMain(m *testing.M) {
	if thorough.IsOn && earlierBinary != "" {
		lab.Enter()
	}
	os.Exit(m.Run())
}

// moment is when the power goes.
type moment struct {
	name string
	// await returns at that moment of the first machine.
	await func(w *world, ctx context.Context, machines []*machine) error
}

var (
	anyTime    = moment{"under load", (*world).awaitAnyTime}
	growth     = moment{"while the journal grows", (*world).awaitGrowth}
	turnover   = moment{"while the journal turns over", (*world).awaitTurnover}
	wipe       = moment{"while the journal is wiped", (*world).awaitWipe}
	inRecovery = moment{"during recovery", (*world).awaitRecovery}
)

// round is a cut of some machines at each of its moments, their start, and a check.
type round struct {
	machines int
	moments  []moment
	// rollsBack starts the machines with the previous release. After the check, their power goes again, and
	// the present binary starts on what the previous release has left.
	rollsBack bool
}

// rounds have 30 cuts of the present binary, and six of the previous release.
var rounds = []round{
	{3, []moment{anyTime}, false},
	{1, []moment{anyTime}, false},
	{2, []moment{anyTime}, false},
	{3, []moment{anyTime, inRecovery}, false},
	{3, []moment{anyTime}, true},
	{1, []moment{growth}, false},
	{2, []moment{growth, inRecovery}, false},
	{3, []moment{growth}, true},
	{3, []moment{growth, inRecovery, inRecovery}, false},
	{1, []moment{turnover, inRecovery}, false},
	{2, []moment{turnover}, true},
	{3, []moment{turnover}, false},
	{3, []moment{turnover, inRecovery}, true},
	{3, []moment{wipe}, false},
	{1, []moment{anyTime, inRecovery}, true},
	{2, []moment{wipe}, false},
	{2, []moment{anyTime, inRecovery}, false},
	{3, []moment{wipe}, true},
	{1, []moment{anyTime}, false},
	{2, []moment{anyTime}, false},
	{3, []moment{anyTime}, false},
}

func TestPowerCuts(t *testing.T) {
	thorough.Only(t)
	if earlierBinary == "" {
		thorough.Lacks(t, "set OTTLA_EARLIER to the binary of the previous release")
	}
	w := newWorld(t)
	for i, r := range rounds {
		if err := w.play(r); err != nil {
			t.Fatalf("round %d: %v (%s)", i+1, err, w.State())
		}
	}
	w.load.stop()
	ctx, cancel := context.WithTimeout(t.Context(), roundWithin)
	defer cancel()
	all := newAudit(&w.Cluster, w.load.ledger)
	w.must(all.check(ctx))
	w.must(all.checkUndecided())
	w.must(w.checkLogs())
	t.Log(w.load.ledger)
}

// world is the cluster with its load.
type world struct {
	beside.Cluster
	t        *testing.T
	earlier  *beside.Kind
	machines []*machine
	load     *load
	audit    *audit
	random   *rand.Rand
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, earlier: beside.OttlaBinary(earlierBinary), random: rand.New(rand.NewPCG(*seed, 0))}
	w.Dir = t.TempDir()
	remove, err := lab.Disk(w.Dir, 6000)
	w.must(err)
	t.Cleanup(func() { w.must(remove()) })
	_, err = lab.Disk("/dev/shm", 64) // it ends with the lab, and so do the nodes' files in it
	w.must(err)
	w.Kind = beside.OttlaBinary(*binary)
	if *binary == "" {
		w.Kind, err = beside.Ottla(w.Dir)
		w.must(err)
	}
	w.launch()
	w.prepare()
	w.load = startLoad(t.Context(), &w.Cluster)
	t.Cleanup(w.load.stop)
	w.audit = newAudit(&w.Cluster, w.load.ledger)
	ctx, cancel := context.WithTimeout(t.Context(), roundWithin)
	defer cancel()
	w.must(w.load.awaitProgress(ctx))
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) launch() {
	files, err := w.Kind.Init(w.Dir)
	w.must(err)
	members, err := files.Members(!*noFsyncs)
	w.must(err)
	w.ClientOptions, err = files.ClientOptions()
	w.must(err)
	w.Settings = []string{
		// Fewer logs keep the journal's laps short.
		"offsets.topic.num.partitions=6", "transaction.state.log.num.partitions=3", "share.coordinator.state.topic.num.partitions=3",
		// The scrub reads with O_DIRECT, which writes records back that no fsync has covered.
		"ottla.log.scrub.enable=false",
	}
	for i, fileSystem := range []string{"xfs", "ext4", "xfs"} {
		m, err := newMachine(filepath.Join(w.Dir, fmt.Sprint("disk-", i+1)), fileSystem)
		w.must(err)
		w.machines = append(w.machines, m)
		members[i].Dir = m.mountPoint
		members[i].Around = m.disk.Do
		members[i].Log = m.mountPoint + ".log"
	}
	w.must(w.Add(members...))
	for i, n := range w.Nodes() {
		w.machines[i].Node = n
		w.must(w.machines[i].install(w.Kind))
	}
	w.t.Cleanup(w.close)
	w.must(w.Start())
	w.must(w.AwaitBrokers(w.t.Context()))
}

func (w *world) close() {
	w.Stop()
	for _, n := range w.Nodes() {
		if text, _ := os.ReadFile(n.Log); w.t.Failed() {
			w.t.Logf("the end of the log of node %d:\n%s", n.ID, text[max(0, len(text)-4000):])
		}
	}
}

// prepare creates the topics. It has the share group start from the first record, so that a loss of all its
// state shows too.
func (w *world) prepare() {
	client, err := w.Client()
	w.must(err)
	defer client.Close()
	for _, t := range topics {
		w.must(t.Create(w.t.Context(), client))
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: shareGroup,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	resp, err := req.RequestWith(w.t.Context(), client)
	w.must(err)
	w.must(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}

const roundWithin = 3 * time.Minute

func (w *world) play(r round) error {
	ctx, cancel := context.WithTimeout(w.t.Context(), roundWithin)
	defer cancel()
	w.random.Shuffle(len(w.machines), func(i, j int) { w.machines[i], w.machines[j] = w.machines[j], w.machines[i] })
	machines := w.machines[:r.machines]
	for _, m := range r.moments {
		if err := w.cut(ctx, machines, m); err != nil {
			return err
		}
	}
	if r.rollsBack {
		w.t.Log("the previous release starts")
		if err := w.restart(ctx, machines, w.earlier); err != nil {
			return fmt.Errorf("with the previous release: %w", err)
		}
		if err := w.cut(ctx, machines, anyTime); err != nil {
			return err
		}
	}
	return w.restart(ctx, machines, w.Kind)
}

func (w *world) cut(ctx context.Context, machines []*machine, m moment) error {
	if err := m.await(w, ctx, machines); err != nil {
		return fmt.Errorf("a cut %s: %w", m.name, err)
	}
	if err := cutPower(machines); err != nil {
		return err
	}
	w.load.endBurst()
	var ids []int32
	for _, m := range machines {
		ids = append(ids, m.ID)
	}
	w.t.Logf("cut the power of %v %s; the first has a journal of %d MiB", ids, m.name, machines[0].journal().blocks>>11)
	return nil
}

// restart starts the machines with a binary, waits until all works again, and checks the cluster.
func (w *world) restart(ctx context.Context, machines []*machine, kind *beside.Kind) error {
	for _, m := range machines {
		if err := errors.Join(m.install(kind), run(kind.Tool("storage", "check", m.Data))); err != nil {
			return err
		}
	}
	if err := w.Start(); err != nil {
		return err
	}
	if err := errors.Join(w.awaitReplicas(ctx), w.load.awaitProgress(ctx)); err != nil {
		return err
	}
	return errors.Join(w.audit.check(ctx), w.checkLogs())
}

// awaitReplicas waits until each node sees all replicas in sync.
func (w *world) awaitReplicas(ctx context.Context) error {
	client, err := w.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	var names []string
	for _, t := range topics {
		names = append(names, t.Name)
	}
	for _, broker := range client.SeedBrokers() {
		err := beside.Until(ctx, "all replicas", 100*time.Millisecond, func() bool { return beside.IsInSync(ctx, broker, names...) })
		if err != nil {
			return err
		}
	}
	return nil
}

// alarm looks for damage only in a warning's message. A producer snapshot that a cut has left empty is rebuilt.
var alarm = regexp.MustCompile(`(?m)^(panic:|fatal error:).*|.*\] ERROR .*|.*\] WARN [^(\n]*[dD]amage.*`)

// checkLogs fails if a node has logged an error, or damage.
func (w *world) checkLogs() error {
	for _, n := range w.Nodes() {
		text, err := os.ReadFile(n.Log)
		if err != nil {
			return err
		}
		if line := alarm.Find(text); line != nil {
			return fmt.Errorf("node %d has logged: %s", n.ID, line)
		}
	}
	return nil
}

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/ottla-io/ottla/bench/beside"
)

// commonSettings make deferred work happen within its row, and keep the scrub out of the other rows.
var commonSettings = []string{
	"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
	"log.segment.delete.delay.ms=50", "log.initial.task.delay.ms=0", "ottla.log.scrub.enable=false", "controlled.shutdown.enable=false",
}

func (r *run) newCluster(kind *beside.Kind) *beside.Cluster {
	c := &beside.Cluster{Dir: r.dir, Kind: kind, Settings: slices.Clone(commonSettings)}
	r.cleanups = append(r.cleanups, c.Stop)
	return c
}

func (r *run) logOf(id int32) string { return filepath.Join(r.dir, fmt.Sprint(id, ".log")) }

// launch starts some brokers, of which the first is also the controller.
func (r *run) launch(brokers int32, settings ...string) {
	nodes := beside.Separate(0, brokers)
	nodes[0].Controller = beside.FreePort
	for i := range nodes {
		nodes[i].Log, nodes[i].Settings = r.logOf(nodes[i].ID), settings
		if r.cluster.Kind == r.ottla {
			nodes[i].HTTP, nodes[i].Console = beside.FreePort, beside.FreePort
		}
	}
	must(r.cluster.Add(nodes...))
	r.start()
}

// start starts the nodes, and connects a new client.
func (r *run) start() {
	must(r.cluster.Start())
	must(r.cluster.AwaitBrokers(r.ctx))
	r.client = r.newClient(r.cluster, namedTopics())
	r.admin = kadm.NewClient(r.client)
}

// namedTopics limits a client to the versions of Produce, Fetch and OffsetCommit that need no topic ids.
func namedTopics() kgo.Opt {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 12)
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12)
	versions.SetMaxKeyVersion(kmsg.OffsetCommit.Int16(), 9)
	return kgo.MaxVersions(versions)
}

func (r *run) newClient(c *beside.Cluster, options ...kgo.Opt) *kgo.Client {
	client := get(c.Client(append(options, kgo.RequestTimeoutOverhead(*patience))...))
	r.cleanups = append(r.cleanups, client.Close)
	return client
}

// stop ends the nodes by a signal, the controller last.
func (r *run) stop(how syscall.Signal) {
	r.client.Close()
	for _, n := range slices.Backward(r.cluster.Nodes()) {
		n.End(how)
	}
}

// stopToSet stops a single node, and gives its next starts more settings.
func (r *run) stopToSet(settings ...string) {
	r.stop(syscall.SIGTERM)
	must(r.cluster.Brokers[0].Configure(r.cluster.Kind, settings...))
}

// limitOpenFiles lets the first node, from its next start, keep too few files open for either size.
func (r *run) limitOpenFiles() {
	r.cluster.Brokers[0].Under = []string{"sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh"}
}

// startRow is a start after a clean shutdown, until ready has returned.
func (r *run) startRow(ready func()) {
	r.stop(syscall.SIGTERM)
	r.build("a start", func() {
		r.start()
		ready()
	})
}

// checkRow checks the files of the stopped first node, and starts it again.
func (r *run) checkRow() {
	const name = "storage check"
	if !r.rows.MatchString(name) {
		return
	}
	r.stop(syscall.SIGTERM)
	r.query(name, func() { r.offlineTool("storage", "check", r.cluster.Brokers[0].Data) })
	r.start()
}

// addLogDir gives the first broker a second, empty log directory, and returns it.
func (r *run) addLogDir() string {
	n := r.cluster.Brokers[0]
	dir := n.Data + "-second"
	r.stopToSet("log.dirs=" + n.Data + "," + dir)
	r.offlineTool("storage", "format", "-t", beside.ClusterID, "-c", n.Data+".properties", "--standalone", "--ignore-formatted")
	r.start()
	return dir
}

// awaitFiles waits until so many files match a pattern, which costs the nodes nothing.
func (r *run) awaitFiles(pattern string, count int) {
	r.await(fmt.Sprint(count, " files ", pattern), func() bool { return len(get(filepath.Glob(pattern))) == count })
}

func (r *run) writeFile(name, text string) (path string) {
	path = filepath.Join(r.dir, name)
	must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

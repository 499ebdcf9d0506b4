package cli

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

const (
	// roundTrip is the delay of each connection and response in virtual time. Work takes no time there, so a
	// command's duration counts its sequential round trips.
	roundTrip                     = 100 * time.Millisecond
	maxRoundTrips, maxChattyTrips = 20, 150
	longestSilence                = 4 * time.Second // besides those round trips
	// usualBytes is what a command may receive that reads no large topic.
	usualBytes = 400_000
)

func TestToolsUnderConditions(t *testing.T) {
	for _, c := range conditions {
		t.Run(c.name, func(t *testing.T) {
			if !c.always {
				thorough.Only(t)
			}
			synctest.Test(t, func(t *testing.T) { c.run(t, true) })
		})
	}
}

func TestToolsWithOwnClientsUnderConditions(t *testing.T) {
	thorough.Only(t)
	for _, c := range conditions {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(t, false)
		})
	}
}

func (c condition) run(t *testing.T, isVirtual bool) {
	w := newWorld(t, c, isVirtual)
	if c.arrange != nil {
		c.arrange(w)
	}
	w.way = c.way
	w.vars["READY"] = fmt.Sprint(2 + int((4*c.way.delay+2*c.way.loginDelay).Seconds())*2) // the user's own limit, in seconds
	if isVirtual {
		w.way.delay = max(w.way.delay, roundTrip)
	}
	if c.meanwhile != nil {
		w.gate = make(chan struct{})
	}
	var running sync.WaitGroup
	defer running.Wait()
	for _, f := range forms {
		if isVirtual == (f.traits&ownClient == 0) {
			running.Go(func() { c.check(w, f) })
		}
	}
	if c.meanwhile != nil {
		defer close(w.gate)
		if isVirtual {
			time.Sleep(maxRoundTrips * roundTrip)
		}
		c.meanwhile(w)
	}
}

func (c condition) check(w *world, f form) {
	want := f.want
	if c.instead != "" && f.traits&c.of == c.of {
		want += "|" + c.instead
	}
	if c.instead != "" && c.secured && !c.orUsual {
		want = c.instead
	}
	for start, other := range c.except {
		if regexp.MustCompile("^" + start).MatchString(f.args) {
			want = other
		}
	}
	trips := maxRoundTrips
	if f.traits&chatty != 0 {
		trips = maxChattyTrips
	}
	maxBytes := func() int64 { return int64(max(c.scale, 1)) * usualBytes }
	if f.traits&toEnd != 0 {
		maxBytes = w.startCounting(f.args)
	}
	began := time.Now()
	output, silence, seen := w.call(w.t.Context(), f.args)
	switch took, limit := time.Since(began), maxBytes(); {
	case !regexp.MustCompile(w.expand(want)).MatchString(output):
		w.t.Errorf("%s: want %s in:\n%s", f.args, want, excerpt(output))
	case f.traits&changes == 0 && strings.Contains(output, "take effect"):
		w.t.Errorf("%s changes nothing, but says:\n%s", f.args, excerpt(output))
	case strings.Contains(output, "was not sent") && !strings.Contains(want, "does not support"):
		w.t.Errorf("%s needs a newer version than it should:\n%s", f.args, excerpt(output))
	case w.isVirtual && took > c.wait+time.Duration(trips)*w.way.delay:
		w.t.Errorf("%s took as long as %d round trips:\n%s", f.args, took/w.way.delay, excerpt(output))
	case seen.bytes.Load() > limit:
		w.t.Errorf("%s received %d bytes, more than %d", f.args, seen.bytes.Load(), limit)
	case seen.denials.Load() > 0 && !refusal.MatchString(output):
		w.t.Errorf("%s caused %d denials, and reports none:\n%s", f.args, seen.denials.Load(), excerpt(output))
	case f.traits&toEnd != 0:
		w.t.Logf("%s received %d bytes of at most %d in %v", f.args, seen.bytes.Load(), limit, took.Round(time.Second))
	case w.isVirtual && silence > longestSilence+maxRoundTrips*w.way.delay && f.traits&chatty == 0:
		w.t.Errorf("%s was silent for %v:\n%s", f.args, silence, excerpt(output))
	}
}

// refusal matches the output of a command that tells its user of a missing right.
var refusal = regexp.MustCompile(`(?i)authoriz|this user|lacks|no ACL allows`)

// startCounting runs a consumer with --max-messages in place of --exit-at-end. The result waits for it, and returns the
// bytes that --exit-at-end may receive: a tenth more, and what it takes to find the ends.
func (w *world) startCounting(args string) (limit func() int64) {
	const lookupBytes = 20_000
	counted := make(chan int64, 1)
	go func() {
		_, _, seen := w.call(w.t.Context(), strings.Replace(args, "--exit-at-end", "--max-messages $BIG --command-property client.id=counter", 1))
		counted <- seen.bytes.Load()
	}()
	return func() int64 {
		bytes := <-counted
		return bytes + max(bytes/10, lookupBytes)
	}
}

func excerpt(output string) string {
	if len(output) < 1000 {
		return output
	}
	return output[:400] + "\n...\n" + output[len(output)-600:]
}

func TestAChangeIsAppliedOnceOrCalledUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{}, true)
		const shift = "consumer-groups --reset-offsets $RESET --all-topics --shift-by 1 --execute"
		w.Inject(ottlatest.Fault{API: "OffsetCommit", LoseResponse: true, Count: 2})
		w.expect(t.Context(), shift, `(r\d+ +t0 +0 +1\n.*\n.*\n){$GROUPS}`)
		w.expect(t.Context(), "consumer-groups --describe $RESET", `(?s)(\nr\d+ +t0 +0 +1 .*){$GROUPS}`)

		uncommitted := w.Inject(ottlatest.Fault{API: "OffsetCommit", Error: "COORDINATOR_NOT_AVAILABLE"})
		w.expect(t.Context(), shift, `group r0, r1, r2: .*may still take effect`)
		uncommitted.Remove()

		w.Inject(ottlatest.Fault{API: "OffsetCommit", Delay: time.Minute, Count: 1})
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(5*time.Second, interrupt)
		w.expect(ctx, shift, `(?s)r\d +t0 +0 +2.*Waiting for .* OffsetCommit.*group r\d.*: interrupted; .*may still take effect.*exit 1`)

		// The controller creates the topic after the broker that passed the request on has died.
		w.Node(101).Freeze()
		var creating sync.WaitGroup
		creating.Go(func() { w.expect(t.Context(), "topics --create --topic once", `(?s)may still take effect.*exit 1`) })
		time.Sleep(time.Second)
		w.Node(1).Kill()
		w.Node(101).Thaw()
		creating.Wait()
	})
}

func TestABrokerThatOnlyTheToolCannotReachIsWaitedForOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{}, true)
		w.gate = make(chan struct{})
		began := time.Now()
		w.expect(t.Context(), "consumer-groups --describe --all-groups", `(?s)g\d +t0 +0 +0 +5 +5 .*the list is incomplete: .*node 3 is not reachable`)
		if took := time.Since(began); took > 17*time.Second {
			t.Errorf("it took %v", took)
		}
		// A longer timeout outlasts a longer outage.
		time.AfterFunc(40*time.Second, func() { close(w.gate) })
		w.expect(t.Context(), "consumer-groups --list --timeout 200000", `(g\d+\n){$GROUPS}`)
	})
}

func TestABrokerThatIsSlowOnceGetsAnotherAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{}, true)
		w.Inject(ottlatest.Fault{API: "OffsetCommit", Delay: time.Minute, Count: 1})
		w.expect(t.Context(), "consumer-groups --reset-offsets --group r0 --all-topics --to-latest --execute", `r0 +t0 +0 +5`)
	})
}

func TestAListWithoutAnOfflineCoordinatorIsIncomplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, condition{}, true)
		w.write("one.json", `{"partitions":[{"topic":"__consumer_offsets","partition":0,"replicas":[3]},{"topic":"__transaction_state","partition":0,"replicas":[3]}]}`)
		w.expect(t.Context(), "reassign-partitions --execute --wait --reassignment-json-file $DIR/one.json", `exit 0`)
		w.killBroker()
		const warning = `Warning: the list is incomplete: partition __\w+-0: no leader.*\nexit 1`
		w.expect(t.Context(), "consumer-groups --list", `^(\w+\n)+`+warning)
		for _, args := range []string{"groups --list", "share-groups --list", "transactions list", "configs --describe --entity-type groups"} {
			w.expect(t.Context(), args, warning)
		}
		w.expect(t.Context(), "groups --list --json", `(?s)"the list is incomplete.*exit 1`)
	})
}

// world is a cluster with topics and groups, and the tools' way to it.
type world struct {
	*ottlatest.Cluster
	t         *testing.T
	isVirtual bool
	vars      map[string]string
	other     *ottlatest.Cluster // at the address otherCluster, without a delay
	way       way
	tls       string        // the client's settings for it
	gate      chan struct{} // holds connections to broker 3 back until it is closed
}

func newWorld(t *testing.T, c condition, isVirtual bool) *world {
	options := []ottlatest.Option{ottlatest.Brokers(3), ottlatest.LogLevel(slog.LevelError + 1)}
	for _, key := range []string{"offsets.topic.num.partitions", "transaction.state.log.num.partitions", "share.coordinator.state.topic.num.partitions"} {
		options = append(options, ottlatest.Setting(key, "3"))
	}
	if isVirtual {
		options = append(options, ottlatest.InMemory())
	}
	if c.way.hasTLS {
		options = append(options, ottlatest.TLS())
	}
	if c.secured {
		options = append(options, limitedUser()...)
	} else {
		options = append(options, ottlatest.Setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
			ottlatest.Setting("super.users", "User:ANONYMOUS"))
	}
	if isVirtual {
		t.Cleanup(func() { time.Sleep(time.Second) }) // for the responses that are still on their way
	}
	w := &world{Cluster: ottlatest.Start(t, options...), t: t, isVirtual: isVirtual}
	w.vars = map[string]string{"DIR": t.TempDir(), "BROKERS": w.BootstrapServers(), "BROKER": w.Addrs()[0], "CONTROLLERS": w.Node(101).Addr()}
	if c.way.hasTLS {
		file, err := os.ReadFile(w.ClientFile())
		needs(t, err)
		w.tls = string(file) + "\n"
		w.way.hasTLS = true // for the commands that fill the cluster
	}
	w.logIn("", "")
	if c.secured {
		w.logIn("admin", "secret")
	}
	w.fill(4*max(c.scale, 1), 3*max(c.scale, 1))
	w.fillBig(c.hasBigBatches && !isVirtual)
	return w
}

func limitedUser() []ottlatest.Option {
	const user = "limited"
	options := []ottlatest.Option{
		ottlatest.User("admin", "secret"), ottlatest.User(user, "secret"),
		ottlatest.Deny(user, "DescribeConfigs", ottlatest.OnTopic("t1")), ottlatest.Deny(user, "AlterConfigs", ottlatest.OnTopic("t1")),
		ottlatest.Deny(user, "Delete", ottlatest.OnTopic("old1")), ottlatest.Deny(user, "All", ottlatest.OnTopic("hidden")),
		ottlatest.Deny(user, "Delete", ottlatest.OnCluster()), ottlatest.Deny(user, "All", ottlatest.OnTopic("__consumer_offsets")),
		ottlatest.Deny(user, "Read", ottlatest.OnGroup("r1")), ottlatest.Deny(user, "Delete", ottlatest.OnGroup("d1")),
	}
	for _, r := range []ottlatest.Resource{ottlatest.OnCluster(), ottlatest.OnTopic("*"), ottlatest.OnGroup("*"), ottlatest.OnTransactionalID("*")} {
		options = append(options, ottlatest.Allow(user, "All", r))
	}
	return append(options, ottlatest.User("narrow", "secret"),
		ottlatest.Allow("narrow", "All", ottlatest.OnTopic("t*")), ottlatest.Allow("narrow", "All", ottlatest.OnGroup("g*")))
}

// fillBig writes 15 MB in batches of 500 kB, or else three small records.
func (w *world) fillBig(isBig bool) {
	if !isBig {
		w.vars["BIG"] = "3"
		w.Produce("big", ottlatest.Record{}, ottlatest.Record{Partition: 1}, ottlatest.Record{Partition: 2})
		return
	}
	w.vars["BIG"] = "15000"
	client, err := kgo.NewClient(kgo.SeedBrokers(w.Addrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	needs(w.t, err)
	defer client.Close()
	for batch := range int32(30) {
		written := kgo.AbortingFirstErrPromise(client)
		for range 500 {
			client.Produce(w.t.Context(), &kgo.Record{Topic: "big", Partition: batch % 3, Value: make([]byte, 1000)}, written.Promise())
		}
		needs(w.t, cmp.Or(client.Flush(w.t.Context()), written.Err()))
	}
}

func (w *world) fill(topics, groups int) {
	w.vars["TOPICS"], w.vars["GROUPS"] = fmt.Sprint(topics), fmt.Sprint(groups)
	do := func(args string) { w.expect(w.t.Context(), args, `exit 0`) }
	const spread = "1:2:3,2:3:1,3:1:2"
	placed := map[string]string{"big": "1:2,2:1,3:1", "solo": "3", "moved": "1:3", "shrunk": "1:2:3", "cut": "1:2,2:1,3:1", "hidden": "1", "grow": "1", "sink": "1", "old0": "1", "old1": "1", "old2": "1"}
	var plan []string
	for i := range topics {
		placed[fmt.Sprint("t", i)] = spread
		plan = append(plan, fmt.Sprintf(`{"topic":"t%d","partition":0,"replicas":[1,2,3]}`, i))
	}
	for _, name := range slices.Sorted(maps.Keys(placed)) {
		do("topics --create --config min.insync.replicas=1 --topic " + name + " --replica-assignment " + placed[name])
		w.Leader(name, 0)
	}
	w.Produce("t0", slices.Repeat([]ottlatest.Record{{Value: []byte("v")}}, 5)...)
	w.Produce("cut", ottlatest.Record{}, ottlatest.Record{Partition: 1}, ottlatest.Record{Partition: 2})
	for i := range groups {
		w.vars["RESET"] += fmt.Sprint(" --group r", i)
		w.vars["READERS"] += fmt.Sprint(" --group g", i)
	}
	const reset = " --reset-offsets --to-earliest --execute --topic t0 "
	do("consumer-groups" + reset + "--topic solo $READERS")
	do("consumer-groups" + reset + "$RESET --group e0 --group d0 --group d1 --group d2")
	do("share-groups" + reset + "--topic solo --group s0")
	do("transactions forceTerminateTransaction --transactionalId x0")
	do("transactions forceTerminateTransaction --transactionalId x1")
	if !w.isVirtual {
		do("backup run --once --topics t0 --groups g0 --store file://$DIR/store")
	}
	w.write("plan.json", `{"partitions":[`+strings.Join(plan, ",")+`]}`)
	w.write("move.json", `{"partitions":[{"topic":"shrunk","partition":0,"replicas":[1,2]}]}`)
	w.write("same.json", `{"partitions":[{"topic":"moved","partition":0,"replicas":[1]}]}`)
	w.write("topics.json", `{"topics":[{"topic":"hidden"},{"topic":"moved"}]}`)
	w.write("cut.json", `{"partitions":[{"topic":"cut","partition":0,"offset":1},{"topic":"cut","partition":1,"offset":-1},{"topic":"cut","partition":2,"offset":1}]}`)
}

func (w *world) write(name, text string) {
	if err := os.WriteFile(filepath.Join(w.vars["DIR"], name), []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) logIn(user, password string, settings ...string) {
	var login string
	if user != "" {
		login = fmt.Sprintf("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
			"sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;\n", user, password)
	}
	if w.tls != "" {
		login = w.tls + fmt.Sprintf("sasl.mechanism=SCRAM-SHA-256\n"+
			"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;\n", user, password)
	}
	login += strings.Join(settings, "\n") + "\n"
	w.write("client.properties", login)
	w.write("controller.properties", login+w.expand("node.id=101\nprocess.roles=controller\ncontroller.listener.names=CONTROLLER\n"+
		"listeners=CONTROLLER://$CONTROLLERS\ncontroller.quorum.bootstrap.servers=$CONTROLLERS\nlog.dirs=")+filepath.Join(w.Node(101).Dir(), "data"))
}

// blackHole drops packets in virtual time.
const blackHole = "127.0.0.1:1"

const otherCluster = "127.0.0.1:2"

func (w *world) addSilentAddress() {
	address := blackHole
	if !w.isVirtual {
		address = silentAddress(w.t)
	}
	for _, name := range []string{"BROKERS", "CONTROLLERS"} {
		w.vars[name] = address + "," + w.vars[name]
	}
}

func (w *world) setQuota() {
	w.expect(w.t.Context(), "configs --alter --entity-type clients --entity-default --add-config consumer_byte_rate=200000", `exit 0`)
}

func (w *world) killBroker() {
	w.Node(3).Kill()
	w.AwaitISR("t0", 2, w.Node(1), w.Node(2))
}

func (w *world) cutOffFirstAddress() {
	w.vars["BROKERS"] = w.Node(3).Addr() + "," + w.Node(1).Addr() + "," + w.Node(2).Addr()
	w.Node(3).CutOff(w.Node(101))
	time.Sleep(20 * time.Second) // until it is fenced, and has learned that from the other brokers
}

func (w *world) expand(text string) string {
	return os.Expand(text, func(name string) string { return w.vars[name] })
}

func (w *world) expect(ctx context.Context, args, want string) {
	if output, _, _ := w.call(ctx, args); !regexp.MustCompile(w.expand(want)).MatchString(output) {
		w.t.Errorf("%s: want %s in:\n%s", args, want, excerpt(output))
	}
}

// call returns a command's standard output, standard error and exit code, how long standard error was empty, and its traffic.
func (w *world) call(ctx context.Context, args string) (output string, silence time.Duration, seen *traffic) {
	var flags string
	if !strings.Contains(args, "--bootstrap-controller") {
		flags += " --bootstrap-server $BROKERS"
	}
	if strings.HasPrefix(args, "container") {
		flags += " --config $DIR/client.properties"
	} else if !strings.Contains(args, "--command-config") {
		flags += " --command-config $DIR/client.properties"
	}
	before, after, _ := strings.Cut(args, "$FLAGS")
	args = before + flags + after
	seen = new(traffic)
	ctx = admin.WithDialer(ctx, relay{w, w.way, seen}.dial)
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	var stdout, stderr timedOutput
	began := time.Now()
	code := run(ctx, strings.Fields("ottla "+w.expand(args)), strings.NewReader("line\n"), &stdout, &stderr)
	fmt.Fprintln(&stderr, "exit", code)
	return string(stdout.text) + string(stderr.text), stderr.first.Sub(began), seen
}

type timedOutput struct {
	mu    sync.Mutex
	text  []byte
	first time.Time
}

func (o *timedOutput) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.first = cmp.Or(o.first, time.Now())
	o.text = append(o.text, p...)
	return len(p), nil
}

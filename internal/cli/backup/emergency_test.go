package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

const (
	topicsLine = "ottla topics --bootstrap-server kafka-1:9092 "
	verifyLine = "ottla backup verify --store s3://backups/prod --bootstrap-server kafka-1:9092 "
)

// advice returns the first group of a pattern in an output.
func (s *site) advice(output, pattern string) string {
	s.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(output)
	if match == nil {
		s.Fatalf("the output lacks %q:\n%s", pattern, output)
	}
	return match[1]
}

// once runs a line whose output must match a pattern, with any exit code.
func (s *site) once(line, pattern string) {
	s.Helper()
	_, out := ottla(s.Context(), s.args(line)...)
	s.advice(out, "("+pattern+")")
}

// eventually repeats a line that changes nothing until its output matches a pattern.
func (s *site) eventually(line, pattern string) {
	s.Helper()
	deadline := time.Now().Add(time.Minute)
	for tick := time.Tick(20 * time.Millisecond); ; <-tick {
		if _, out := ottla(s.Context(), s.args(line)...); regexp.MustCompile(pattern).MatchString(out) {
			return
		} else if time.Now().After(deadline) {
			s.Fatalf("%s lacks %q:\n%s", line, pattern, out)
		}
	}
}

func (s *site) commit(group string, offset int64) {
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, offset, -1)
	must(s.T, s.admin.CommitAllOffsets(s.Context(), group, offsets))
}

func newSiteOfThree(t *testing.T) (_ *site, third *ottlatest.Node) {
	t.Parallel()
	s := &site{T: t, dir: t.TempDir(), cluster: ottlatest.Start(t, ottlatest.Brokers(3), ottlatest.TLS(), ottlatest.Topic("orders", 1),
		ottlatest.Setting("default.replication.factor", "3"), ottlatest.Setting("min.insync.replicas", "2"))}
	s.client = newClient(t, s.cluster)
	s.admin = kadm.NewClient(s.client)
	s.words = []string{"kafka-1:9092", s.cluster.Brokers()[0].Addr() + " --command-config " + s.cluster.ClientFile(), "s3://backups/prod", "file://" + filepath.ToSlash(s.dir)}
	s.produce("orders", "a=1", "b=1", "c=1")
	s.commit("../billing\n", 2)
	s.backUp()
	return s, s.cluster.Brokers()[2]
}

const threeInSync = `Isr: \d+,\d+,\d+`

// Each step follows from the output of the one before it.
func TestUndoARecreatedTopicWhileANodeIsDown(t *testing.T) {
	thorough.Only(t)
	s, third := newSiteOfThree(t)
	s.run(topicsLine+"--delete --topic orders", 0)
	s.cluster.CreateTopic("orders", 1)
	s.cluster.Produce("orders", ottlatest.Record{Key: []byte("x"), Value: []byte("2")})
	s.backUp()
	third.Stop()
	s.settle()
	const choice = `(--at \S+)  orders, .*, 3 offsets, \d+ B; then it was deleted`
	line := restoreLine + "--topics orders "
	at := s.advice(s.run(line, 1, "delete the topic", "1 offset"), choice)
	s.run(topicsLine+"--delete --topic orders", 0)
	s.eventually(line+"--dry-run", "leaves out.*\n  "+choice)
	s.backUp()
	s.run(line, 1, at, "1 offset")
	out := s.run(line+at, 0, "only 2 brokers running", "start each broker that is down")
	s.expectOrders(s.cluster)
	third.Start()
	s.eventually(topicsLine+"--describe --topic orders", threeInSync)

	retention := strings.ReplaceAll(s.advice(out, `(ottla backup apply-retention .*)`), "'", "")
	s.run(retention+" --dry-run", 0, "Would set the retention of 1 topic")
	s.run(retention, 0, "Set the retention of 1 topic")
	s.eventually("ottla configs --describe --all --topic orders"+atCluster, `(?m)^ +retention.ms=604800000 `) // inherited again
	s.eventually(retention+" --dry-run", "has a retention already")
	s.once(retention, "has a retention already")
}

func TestRestoreAfterABrokerWasUnregistered(t *testing.T) {
	thorough.Only(t)
	s, third := newSiteOfThree(t)
	third.Stop()
	resp, err := (&kmsg.UnregisterBrokerRequest{BrokerID: third.ID()}).RequestWith(t.Context(), s.client.SeedBrokers()[0])
	if err != nil || resp.ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	line := restoreLine + "--rename orders=copy"
	s.eventually(line+" --dry-run", "had 3 replicas, and gets 2")
	out := s.run(line, 0)
	third.Start()
	s.settle()
	rebalance := s.advice(out, `run (ottla rebalance .* --execute)`)
	s.run(rebalance+" --bootstrap-server kafka-1:9092 --max-disk-use 100", 0) // the test's disk may be almost full
	s.eventually(topicsLine+"--describe --topic copy", threeInSync)
}

func TestListAndRestoreShowThatAPartitionHasLostItsLog(t *testing.T) {
	s := newSite(t)
	s.backUp()
	broker := s.cluster.Brokers()[0]
	broker.Kill()
	segments, err := filepath.Glob(filepath.Join(broker.Dir(), "*", "orders-0", "*.log"))
	if err != nil || len(segments) != 1 {
		t.Fatal(segments, err)
	}
	must(t, os.Truncate(segments[0], 0))
	broker.Start()
	s.cluster.Leader("orders", 0)
	s.client = newClient(t, s.cluster)
	s.produce("orders", "x=2")
	s.backUp()
	const event = `partition 0 had lost or replaced records \(end offset 3, then 1\); (--at \S+) selects`
	at := s.advice(s.run(listLine, 0), event)
	line := restoreLine + "--rename orders=copy "
	if advised := s.advice(s.run(line+"--dry-run", 0), event); advised != at {
		t.Errorf("the restore advises %s, and the list %s", advised, at)
	}
	s.run(line+at, 0)
	s.expectRecords(s.cluster, "copy", "0:a=1", "1:b=1", "2:c=1")
}

func TestATypoInTopicsDropsNothingUnnoticed(t *testing.T) {
	s := newSite(t, ottlatest.Topic("prices", 1))
	s.backUp()
	s.run(runLine+" --once --topics ordrs\n"+runLine+" --exclude .*", 1, "no topic of the cluster matches")
	s.run(verifyLine+"--max-age 1h", 0, "Read 1 checkpoint", "has 2 topics")
	s.run(restoreLine+"--dry-run --rename orders=copy", 1, "--exclude")
	s.run(restoreLine+"--dry-run --rename orders=copy --exclude prices", 0)

	s.run(runLine+" --once --exclude prices", 0, "drops a topic")
	s.run(restoreLine+"--dry-run --rename orders=copy", 0, "prices, backed up since", "excluded from the backup")
	s.produce("orders", "d=1", "e=1")
	s.run(verifyLine, 0, "now leaves out topic prices", "has 2 newer offsets")
	s.run(verifyLine+"--max-age 1h", 1, "The backup lacks 1 topic;")
	s.run(verifyLine+"--max-age 1h --exclude prices", 0)
	s.eventually(verifyLine+"--max-age 1ms --exclude prices", "(?s)not within --max-age.*problems: 1")
	s.run("ottla backup expire --store s3://backups/prod --keep 0s --dry-run", 0, "older than --keep: prices")
}

func TestOneRunFailsIfAPartOfTopicsMatchesNothing(t *testing.T) {
	s := newSite(t, ottlatest.Topic("prices", 1))
	s.run(runLine+" --once --topics orders|pricse", 1, "has 1 topic", "^pricse$, matches no topic")
	s.run(runLine+" --once --topics orders|prices", 0, "has 2 topics")
}

func TestADryRunFindsWhatWouldStopTheRestore(t *testing.T) {
	s := newSite(t, ottlatest.Allow("backup", "All", ottlatest.OnCluster()), ottlatest.Allow("backup", "Describe", ottlatest.OnTopic("*")),
		ottlatest.Allow("backup", "AlterConfigs", ottlatest.OnTopic("granted")))
	s.backUp()
	text, err := os.ReadFile(s.cluster.ClientFile())
	must(t, err)
	login := filepath.Join(t.TempDir(), "client")
	must(t, os.WriteFile(login, regexp.MustCompile(`username=.*;`).ReplaceAll(text, []byte(`username="backup" password="very-secret";`)), 0o600))
	asBackup := "ottla backup restore --store s3://backups/prod --bootstrap-server " + s.cluster.Brokers()[0].Addr() + " --command-config " + login
	s.run(asBackup+" --dry-run --rename orders=copy", 1, "grant the user AlterConfigs")
	s.run(asBackup+" --rename orders=granted", 0)

	full := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Setting("ottla.log.disk.reserve.bytes", "1000000000000000"))
	line := "ottla backup restore --dry-run --store s3://backups/prod --bootstrap-server " + full.BootstrapServers()
	line += " " + s.advice(s.run(line, 1, "has 0 B above its disk reserve"), `(--accept \w+)`)
	s.run(line, 0)
	s.run(line+" --acls", 1, "no authorizer")
	s.run(line+" --advertise 127.0.0.1:1", 1, "check --listen and --advertise")

	must(t, os.RemoveAll(filepath.Join(s.dir, "data")))
	s.run(line+" "+s.advice(s.run(line, 1, "orders-0, offsets 0 to 2", "is missing"), `(--accept \w+)`), 0, "Lost: orders-0")
}

func TestRestoreOfOffsetsOnly(t *testing.T) {
	s := newSite(t)
	setStart := func(offset int64) {
		resp, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: "workers", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: "orders", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
		}}}).RequestWith(t.Context(), s.client)
		if err != nil || resp.ErrorCode != 0 {
			t.Fatal(resp, err)
		}
	}
	setStart(1)
	s.backUp()
	s.commit("../billing\n", 3)
	setStart(3)
	line := restoreLine + "--offsets-only "
	s.run(line, 1, "needs --groups")
	s.run(line+"--groups .* --dry-run", 0, "offset 2 of orders-0", "Would set")
	if offsets, err := s.admin.FetchOffsets(t.Context(), "../billing\n"); err != nil || offsets["orders"][0].At != 3 {
		t.Fatalf("after the dry run, the group has %v with error %v", offsets, err)
	}
	s.words = append(s.words, "billing --at 2h", ".* --at "+s.lastTime("orders"))
	s.run(s.block("Undo an offset reset", 0), 0, "Set the offsets of 2 groups")
	s.expectOrders(s.cluster)
	s.backUp()
	s.run(line+"--groups workers --dry-run", 0, "offset 1 of orders-0")
	s.run(topicsLine+"--delete --topic orders\n"+topicsLine+"--create --topic orders", 0)
	s.eventually(line+"--groups .* --dry-run", "which now ends at 0")
	s.once(line+"--groups .*", "which now ends at 0")
}

func TestAFencedRunHasItsOwnExitCode(t *testing.T) {
	s := newSite(t)
	ctx, stop := context.WithCancel(t.Context())
	exited := make(chan string, 2)
	for range 2 {
		go func() {
			code, out := ottla(ctx, s.args(runLine+" --fenced-exit-code 3")...)
			exited <- fmt.Sprint(code, " ", out)
		}()
	}
	fenced := <-exited
	stop()
	<-exited
	s.advice(fenced, `(?s)^3 .*\d,\d{3}\] (ERROR Stopping the backup).*another backup writes`)
}

func TestAnEmptyEndpointIsNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "store")
	must(t, os.WriteFile(file, []byte("s3.endpoint.url=\n"), 0o600))
	(&site{T: t}).run("ottla backup expire --store file:///absent --store-config "+file, 1, "s3.endpoint.url is empty")
}

package backup

import (
	"context"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

const restoreLine = "ottla backup restore --bootstrap-server kafka-1:9092 --store s3://backups/prod "

// runUntil runs a line, and interrupts it once the output of another has a text.
func (s *site) runUntil(line, probe, text string) {
	s.Helper()
	ctx, stop := context.WithCancel(s.Context())
	exited := make(chan string, 1)
	go func() {
		_, out := ottla(ctx, s.args(line)...)
		exited <- out
	}()
	defer stop()
	var output string
	for tick, hasExited := time.Tick(10*time.Millisecond), false; !strings.Contains(output, text); <-tick {
		if hasExited {
			s.Fatalf("%s has ended before %q:\n%s", line, text, <-exited)
		}
		hasExited = len(exited) > 0
		_, output = ottla(s.Context(), s.args(probe)...)
	}
	stop()
	<-exited
}

// interrupt backs the site up, and interrupts a restore amid the records of orders, once it has created a topic.
// It returns the line that fails the restore's mirror over.
func (s *site) interrupt(restore, topic string) (failover string) {
	producer := newClient(s.T, s.cluster, kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 12 { // more than one response holds
		must(s.T, producer.ProduceSync(s.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 900_000)}).FirstErr())
	}
	s.backUp()
	s.runUntil(restore+" --throttle 1000", "ottla topics --bootstrap-server kafka-1:9092 --list", topic)
	name := regexp.MustCompile(`restore-\w+-\d+`).FindString(s.run("ottla mirror list --bootstrap-server kafka-1:9092", 0))
	return "ottla mirror failover --bootstrap-server kafka-1:9092 --mirror " + name
}

func TestRestoreFailsIfAFailoverHasLeftRecordsBehind(t *testing.T) {
	s := newSite(t)
	line := restoreLine + "--rename orders=copy"
	s.run(s.interrupt(line, "copy"), 0)
	for range 15 { // the log is now as long as the checkpoint's
		s.produce("copy", "new=1")
	}
	s.giveUp(s.run(line, 1, "copy-0 lacks offsets", "cannot continue"), "copy")
	s.run(line, 0, "Restored 1 topic")
}

func TestRestoreFailsIfAFailoverHasLeftAGroupBehind(t *testing.T) {
	s := newSite(t, ottlatest.Topic("prices", 1))
	offsets := kadm.Offsets{}
	offsets.AddOffset("prices", 0, 0, -1)
	must(t, s.admin.CommitAllOffsets(t.Context(), "shop", offsets))
	line := restoreLine + "--rename orders=copy,prices=empty"
	failover := s.interrupt(line, "empty")
	s.run(failover+" --topic empty", 0)
	line += " --groups shop"
	s.runUntil(line, "ottla get-offsets --bootstrap-server kafka-1:9092", "copy:0:15") // the group blocks the promotion
	s.run(failover, 0)
	s.run(line, 1, `group "shop" has no offset for empty-0`, "cannot continue")
}

func TestRestoreRefusesAPatternThatMatchesNoGroup(t *testing.T) {
	s := newSite(t)
	s.backUp()
	s.run(restoreLine+"--rename orders=copy --groups billing,audit", 1, "no group matches")
	s.run(restoreLine+"--rename orders=copy --groups .*billing. --dry-run", 0, "Groups: 1.")
}

// newSiteOfTwo has two brokers. Each has the only replica of one group's offsets.
func newSiteOfTwo(t *testing.T) (_ *site, second *ottlatest.Node) {
	t.Parallel()
	s := &site{T: t, dir: t.TempDir(), cluster: ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Controllers(1), ottlatest.Topic("orders", 1),
		ottlatest.Setting("offsets.topic.replication.factor", "1"), ottlatest.Setting("offsets.topic.num.partitions", "2"))}
	s.words = []string{"kafka-1:9092", s.cluster.Brokers()[0].Addr(), "s3://backups/prod", "file://" + filepath.ToSlash(s.dir)}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.Addrs()...))
	must(t, err)
	defer client.Close()
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, 0, -1)
	for _, group := range []string{"a", "b"} {
		must(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), group, offsets))
	}
	return s, s.cluster.Brokers()[1]
}

const (
	runLine  = "ottla backup run --bootstrap-server kafka-1:9092 --store s3://backups/prod --interval 100ms"
	listLine = "ottla backup list --store s3://backups/prod"
)

func TestGroupsWithoutACoordinatorDoNotPassForAbsent(t *testing.T) {
	s, second := newSiteOfTwo(t)
	second.Stop()
	s.settle()
	s.runUntil(runLine+" --once", listLine, "has no leader, so no broker lists its groups")
	s.run("ottla backup run --bootstrap-server kafka-1:9092 --once --groups= --store file://"+filepath.ToSlash(t.TempDir()), 0)
	second.Start()
	s.eventually(topicsLine+"--describe --topic __consumer_offsets --unavailable-partitions", "^$")
	line := restoreLine + "--rename orders=copy --dry-run"
	s.run(line+" --groups .*", 1, "outdated or no offsets for some groups")
	s.run(line+" --groups=", 0, "Groups: 0.")
	s.run(line+" --groups .* --accept lag", 0, "Groups: 1.")
	s.run(line, 0)
}

func TestRestoreTakesNoEarlierCheckpointThatLacksATopic(t *testing.T) {
	s, second := newSiteOfTwo(t)
	create := "ottla topics --bootstrap-server kafka-1:9092 --create --topic "
	s.run(create+"audit --replica-assignment 2", 0)
	s.cluster.Leader("audit", 0)
	s.backUp()
	second.Stop()
	s.settle()
	s.run(create+"prices --replica-assignment 1", 0)
	s.runUntil(runLine, listLine, "prices")
	second.Start()
	line := restoreLine + "--dry-run --rename audit=copy"
	s.run(line+" --topics [ap].*", 1, "lacks a part of")
	s.run(line+" --topics audit --groups .*", 0) // the groups were read less than a minute earlier
}

func TestVerifyFailsIfATopicWasNeverWhole(t *testing.T) {
	s := newSite(t)
	s.produce("orders", "d=1")
	s.runUntil(runLine+" --throttle 1", listLine, "incomplete")
	s.run("ottla backup verify --store s3://backups/prod", 1, "lack a part of topic orders")
	s.backUp()
	s.run("ottla backup verify --store s3://backups/prod", 0)
}

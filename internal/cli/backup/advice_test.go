package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// These tests do what a message advises, and check that the problem is gone.

const (
	expireLine = "ottla backup expire --store s3://backups/prod --keep 0s"
	atCluster  = " --bootstrap-server kafka-1:9092"
)

func (s *site) giveUp(output, topic string) {
	s.Helper()
	s.run(topicsLine+"--delete --topic "+topic, 0)
	s.once(s.advice(output, `(ottla mirror delete --mirror [\w-]+)`)+atCluster, "Deleted")
}

func (s *site) putObject(key string) {
	path := filepath.Join(s.dir, key)
	must(s.T, os.MkdirAll(filepath.Dir(path), 0o700))
	must(s.T, os.WriteFile(path, []byte("garbage"), 0o600))
}

func (s *site) deleteObjects(pattern string) {
	paths, err := filepath.Glob(filepath.Join(s.dir, pattern))
	must(s.T, err)
	for _, path := range paths {
		must(s.T, os.Remove(path))
	}
}

func TestGivingUpAnUnfinishedRestore(t *testing.T) {
	s := newSite(t)
	line := restoreLine + "--rename orders=copy"
	mirror := s.advice(s.interrupt(line, "copy"), `(--mirror .*)`)
	s.run(line+" --topics orders", 1, "belongs to the unfinished restore")
	// That is how 0.6.0 has noted --accept damage. The change needs the restore's port.
	s.runUntil(line+" --throttle 1000", "ottla mirror alter "+mirror+atCluster+" --groups .*|damage␣accepted", "Altered")
	s.giveUp(s.run(line, 1, "an earlier run of this restore had --accept damage"), "copy")
	s.run(line+" --topics orders", 0, "Restored 1 topic")
}

func TestApplyRetentionNamesAnUnfinishedRestore(t *testing.T) {
	s := newSite(t)
	const selection = "--topics orders --rename orders=copy"
	s.interrupt(restoreLine+selection, "copy")
	retention := strings.Replace(restoreLine, "restore", "apply-retention", 1) + selection + " --at 0s"
	s.run(retention, 1, "the restore of topic copy has not finished")
	s.run(restoreLine+selection, 0)
	s.eventually(retention+" --dry-run", "Would set the retention of 1 topic")
	s.run(retention, 0, "Set the retention of 1 topic")
}

func TestAnIncompleteTopicHoldsBackOnlyOneCheckpoint(t *testing.T) {
	s, second := newSiteOfTwo(t)
	s.run(topicsLine+"--create --topic audit --replica-assignment 2\n"+topicsLine+"--create --topic logs --replica-assignment 1", 0)
	var err error
	s.client, err = kgo.NewClient(kgo.SeedBrokers(s.cluster.Addrs()...))
	must(t, err)
	defer s.client.Close()
	backUp := runLine + " --groups= --exclude orders"
	s.produce("audit", "a=1")
	s.run(backUp+" --once\n"+backUp+" --once", 0)
	complete := s.lastTime("audit")
	second.Stop()
	s.settle()
	s.produce("logs", "a=1")
	s.runUntil(backUp, listLine+" --checkpoints", "\n4 ")
	s.run(topicsLine+"--delete --topic logs\n"+topicsLine+"--create --topic other --replica-assignment 1", 0)
	s.runUntil(backUp, listLine, "other")

	s.run(expireLine, 0, "topic audit was last complete at "+complete, "and 1 data object")
	s.run(expireLine, 0, "topic audit was last complete at "+complete, "Deleted 0 checkpoints")
	s.advice(s.run(listLine+" --sizes", 0), `(audit) +1 +`+complete+` +`+complete+` +1 +\d+ +incomplete`)
	s.run(listLine+" --at "+complete, 0, "from "+complete+" to "+complete)
	const verify = "ottla backup verify --store s3://backups/prod"
	s.run(verify, 0, "Read 2 checkpoints")
	line := restoreLine + "--topics audit --rename audit=copy --timeout 20s "
	s.run(line+s.advice(s.run(line, 1), `use (--at \S+), when it was last whole`), 0, "1 offset")

	s.run(runLine+" --once --groups= --exclude orders|audit", 0)
	s.run(expireLine, 0, "older than --keep: audit", "and 1 data object")
	s.run(verify, 0, "Read 1 checkpoint")
}

func TestAdviceAboutObjects(t *testing.T) {
	s := newSite(t)
	s.run(topicsLine+"--create --topic empty", 0)
	backUp := runLine + " --once --topics empty\n"
	s.run(backUp, 0, "has 1 topic")
	s.run(backUp+expireLine, 0)

	s.putObject(archive.Hold{Number: 1, UntilMs: 1 << 50, Owner: archive.Owner(1)}.Key())
	s.deleteObjects(s.advice(s.run(expireLine, 1), `delete its objects under (\S+):`) + "*")
	s.putObject(archive.NumberedKey(archive.KeptPrefix, 1))
	s.deleteObjects(s.advice(s.run(expireLine, 1), `by deleting ([\w/-]+)`))
	s.run(expireLine, 0)

	s.deleteObjects("*/*")
	s.backUp()
	s.putObject(archive.DataKey(2, archive.Owner(1), 1))
	s.deleteObjects(s.advice(s.run(expireLine, 0), `delete the objects (\S+)`))
	if out := s.run(expireLine+"\n"+verifyLine, 0); strings.Contains(out, "uploads") {
		t.Error("the uploads are still there")
	}
	s.putObject(archive.NumberedKey(archive.CheckpointPrefix, 2))
	line := restoreLine + "--dry-run --topics orders "
	line += s.advice(s.run(line, 1), `(--at \S+) selects the last one that can`) + " "
	s.run(line+s.advice(s.run(line, 1), `use (--rename \S+),`), 0)
}

func TestRestoreNamesAMinISRThatTheRunningBrokersCannotMeet(t *testing.T) {
	thorough.Only(t)
	s, third := newSiteOfThree(t)
	s.run("ottla configs --alter --topic orders --add-config min.insync.replicas=3"+atCluster, 0)
	third.Stop()
	s.settle()
	s.backUp()
	line := restoreLine + "--rename orders=copy"
	lower := s.advice(s.run(line+" --dry-run", 0), `(ottla configs .*=2)`)
	s.runUntil(line, topicsLine+"--list", "copy")
	s.run(lower+atCluster+"\n"+line, 0, "Restored 1 topic")
}

func TestRestoreRefusesGroupsWhileACoordinatorIsDown(t *testing.T) {
	s, second := newSiteOfTwo(t)
	s.backUp()
	second.Stop()
	s.settle()
	s.eventually(topicsLine+"--describe --topic __consumer_offsets", "Leader: none")
	line := restoreLine + "--rename orders=copy --timeout 20s "
	s.run(line+"--groups .* --dry-run", 1, "has no leader", "--groups ''")
	later := s.advice(s.run(line+"--groups .*", 1, "has no leader"), `the command with (--offsets-only --at \S+)`)
	s.run(line+"--groups .* --accept offsets --dry-run", 0)
	s.run(line+"--groups=", 0, "Restored 1 topic")

	line += later + " --groups "
	s.run(line+".* --dry-run", 1, "has no coordinator")
	refused := s.advice(s.run(line+".*", 1), `group "(.)" has no coordinator`)
	s.run(line+"[^"+refused+"]", 0, "Set the offsets of 1 group")
	second.Start()
	s.eventually(line+".* --dry-run", "Would set the offsets of 2 groups")
	s.run(line+".*", 0, "Set the offsets of 2 groups")
}

func TestRestoreRefusesGroupsIfTheOffsetsTopicCannotBeCreated(t *testing.T) {
	s := newSite(t)
	s.backUp()
	for factor, want := range map[string]string{"2": "The checks pass", "3": "2 brokers cannot create"} {
		fresh := ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Controllers(1), ottlatest.Setting("offsets.topic.replication.factor", factor))
		fresh.Brokers()[1].Stop() // a fenced broker can get replicas
		at := " --bootstrap-server " + fresh.Brokers()[0].Addr()
		s.eventually("ottla backup restore --dry-run --store s3://backups/prod"+at, want)
		if out := s.run("ottla topics --list"+at, 0); strings.Contains(out, "__consumer_offsets") {
			t.Error("the dry run has created __consumer_offsets")
		}
	}
}

func TestRestoreNamesACoordinatorThatCannotCommit(t *testing.T) {
	thorough.Only(t)
	s, third := newSiteOfThree(t)
	third.Stop()
	s.settle()
	line := restoreLine + "--rename orders=copy --groups .* --dry-run"
	const warning = "has fewer in-sync replicas than"
	if strings.Contains(s.run(line, 0), warning) {
		t.Error("two replicas are enough")
	}
	s.run("ottla configs --alter --topic __consumer_offsets --add-config min.insync.replicas=3"+atCluster, 0)
	s.eventually(line, warning)
}

func TestListKeepsItsColumns(t *testing.T) {
	s := newSite(t)
	s.backUp()
	s.advice(s.run(listLine, 0), `(TOPIC) +PARTITIONS +FROM +TO +NOTE\norders +1 +\S+ +\S+ +-\n$`)
}

func TestIgnoredClientSettingsAreNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "client")
	must(t, os.WriteFile(file, []byte("client.id=x\nrequest.timeout.ms=1\nsasl.mechanism=PLAIN\n"), 0o600))
	line := "ottla backup verify --bootstrap-server 127.0.0.1:1 --store file://" + filepath.ToSlash(t.TempDir())
	(&site{T: t}).run(line+" --command-config "+file, 1, "are ignored: request.timeout.ms, sasl.mechanism.")
}

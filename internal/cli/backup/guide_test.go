package backup

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/pages"
)

// Words of the guide's commands, which the tests replace.
const (
	ordersTime = "2027-01-05T20:35:01.729Z"
	pricesTime = "2027-01-05T20:35:33.775Z"
)

// varyingOutput matches sizes, which depend on how records were batched, and a checkpoint's age.
var varyingOutput = []string{`[\d.]+ k?B\b`, `\b\d{4,5} deleted`, `is \w+ old`}

// needsNoAddress matches a command that reads only the store, or that names its cluster.
var needsNoAddress = regexp.MustCompile(`^ottla backup (list|expire) |--bootstrap-server`)

// onBackupHost leaves out how the guide reaches the backup's host, and gives a cluster's address in place of its client file.
var onBackupHost = strings.NewReplacer("ssh -t kafka-3 sudo -u ottla ", "", " --command-config /etc/ottla/backup.properties", "",
	"kafka-1:9094", "kafka-1:9092", "--command-config ../scratch/admin.properties", "--bootstrap-server scratch:9092")

// page returns the blocks of a page of the guide, with the site's store. It adds the address
// that a reader's environment has.
func (s *site) page(name string) []pages.Block {
	blocks := pages.Read(s.T, "../../../docs/guide/"+name)
	for i, block := range blocks {
		var commands strings.Builder
		for line := range strings.Lines(block.Text) {
			line = onBackupHost.Replace(line)
			if !strings.HasPrefix(line, "ottla ") { // test/manual has the hosts and their services
				continue
			}
			if !needsNoAddress.MatchString(line) {
				line = strings.TrimSpace(line) + atCluster + "\n"
			}
			commands.WriteString(strings.ReplaceAll(line, "file:///mnt/backups/prod", "s3://backups/prod"))
		}
		blocks[i].Text = commands.String()
	}
	return blocks
}

// block returns the commands of a block, by its heading and its position below that.
func (s *site) block(heading string, index int) string {
	s.Helper()
	for _, name := range []string{"backup", "restore-a-topic", "rewind-a-table", "restore-offsets", "rebuild-a-cluster", "verify-a-backup"} {
		for _, block := range s.page(name + ".md") {
			if block.Heading == heading && block.Index == index {
				return block.Text
			}
		}
	}
	s.Fatalf("no code block %d under %q", index, heading)
	return ""
}

// follow runs blocks, and compares their output with the page's.
func (s *site) follow(blocks ...pages.Block) {
	s.Helper()
	for _, block := range blocks {
		out := s.run(block.Text, 0)
		if block.Output != "" && !block.Output.Matches(out, varyingOutput...) {
			s.Errorf("%sprints:\n%s\nbut the page shows:\n%s", block.Text, out, block.Output)
		}
	}
}

// newGuideSite has the records and the group of the guide's samples, and its first backup.
func newGuideSite(t *testing.T) *site {
	t.Parallel()
	s := &site{T: t, cluster: securedCluster(t, ottlatest.Topic("orders", 1)), dir: t.TempDir()}
	s.client = newClient(t, s.cluster, kgo.ProducerBatchCompression(kgo.NoCompression()))
	s.admin = kadm.NewClient(s.client)
	s.words = []string{"kafka-1:9092", addressOf(s.cluster), "s3://backups/prod", "file://" + filepath.ToSlash(s.dir)}
	records := make([]*kgo.Record, 1000)
	for i := range records {
		records[i] = &kgo.Record{Topic: "orders", Value: fmt.Append(nil, "order-", i+1)}
	}
	must(t, s.client.ProduceSync(t.Context(), records...).FirstErr())
	s.commit("billing", 800)
	s.follow(s.page("backup.md")...)
	return s
}

func TestGuideOutputOfARestore(t *testing.T) {
	s := newGuideSite(t)
	s.words = append(s.words, ordersTime, s.lastTime("orders"))
	s.run(topicsLine+"--delete --topic orders", 0)
	s.backUp()
	s.follow(s.page("restore-a-topic.md")...)
}

func TestGuideOutputOfARewind(t *testing.T) {
	s := newGuideSite(t)
	s.run(topicsLine+"--create --topic prices --config cleanup.policy=compact", 0)
	s.produce("prices", "coffee=3.50", "tea=2.80")
	s.backUp()
	at := s.lastTime("prices")
	s.words = append(s.words, "--at 2h", "--at "+at, pricesTime, at)
	s.commit("billing", 1000)
	s.follow(s.page("restore-offsets.md")...)
	s.follow(s.page("rewind-a-table.md")...)
}

func TestGuideOutputOfARehearsalAndARebuild(t *testing.T) {
	s := newGuideSite(t)
	for range 3 { // the sample has four checkpoints
		s.backUp()
	}
	scratch := ottlatest.Start(t, ottlatest.Brokers(1))
	s.words = append(s.words, "scratch:9092", scratch.BootstrapServers())
	s.follow(s.page("verify-a-backup.md")...)

	s.words = append([]string{"kafka-1:9092", addressOf(securedCluster(t))}, s.words...)
	s.follow(s.page("rebuild-a-cluster.md")...)
}

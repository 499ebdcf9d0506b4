package backup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/restore"
	"github.com/ottla-io/ottla/internal/backup/upkeep"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/progress"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

func newVerify(s *command.Streams) *cobra.Command {
	cmd := newSubcommand(s, "verify --store URL", "Check that every checkpoint has all of its records, unchanged", (*session).verify)
	cmd.Long = `The command reads the whole backup. It names each object that is missing or damaged, with its offsets, and
then exits with 1.`
	f := cmd.Flags()
	f.String("bootstrap-server", "", "also compare the records of a checkpoint with the cluster of this `host:port[,host:port]`")
	f.String("command-config", "", "a properties `file` with client settings")
	f.String("topics", ".*", "compare only the topics whose whole name matches this `regex`")
	f.String("at", "", "compare the checkpoint of this `time` instead of the newest")
	return cmd
}

func (s *session) verify() error {
	var compare func(*archive.Archive) ([]string, error)
	if s.cmd.Flags().Changed("bootstrap-server") {
		var err error
		if compare, err = s.comparison(); err != nil {
			return err
		}
	} else if given := command.GivenOf(s.cmd, "command-config", "topics", "at"); len(given) > 0 {
		return command.Usage("--command-config, --topics and --at need --bootstrap-server")
	}
	return s.await(func(a *archive.Archive) error {
		bar := progress.NewCounter(s.Err)
		report, err := upkeep.Verify(a, func(done, total int64) { bar.Set("Checkpoints", done, total) })
		bar.Clear()
		for _, problem := range report.Problems {
			s.printf("%s", problem)
		}
		if err != nil {
			return err
		}
		s.printf("Read %d checkpoints and %d data objects with %s.", report.Checkpoints, report.DataObjects, size(report.Bytes))
		gaps, err := s.lastingGaps(a)
		if err != nil {
			return err
		}
		var differences []string
		if compare != nil {
			differences, err = compare(a)
		}
		if n := len(report.Problems) + gaps + len(differences); n > 0 && err == nil {
			err = fmt.Errorf("the verification has failed; problems: %d", n)
		}
		return err
	})
}

// lastingGaps prints and counts the topics that the newest checkpoint lacks a part of, and no recent one has whole.
func (s *session) lastingGaps(a *archive.Archive) (count int, _ error) {
	numbers, err := a.Range()
	if err != nil {
		return 0, err
	}
	c, _, err := a.Newest(numbers) // the report has the damage
	if c == nil {
		return 0, err
	}
	for _, name := range c.State.Topics.Keys() {
		if t := c.State.Topics[name]; t.Lacks != "" && c.TimeMs-t.WholeMs > restore.SlackMs(c) {
			count++
			s.printf("The newest checkpoints lack a part of topic %s: %s.", name, t.Lacks)
		}
	}
	return count, err
}

func (s *session) comparison() (func(*archive.Archive) ([]string, error), error) {
	topics, err := s.pattern("topics")
	atMs, atErr := s.at()
	c, clusterErr := s.cluster()
	return func(a *archive.Archive) ([]string, error) {
		numbers, err := a.Range()
		if err != nil {
			return nil, err
		}
		checkpoint, err := s.newest(a, numbers, atMs)
		if err != nil {
			return nil, err
		}
		cluster := source.New(source.Options{Env: s.env, Queue: a.Task.Queue, Dialer: c.dialer, Name: "cluster", ClientID: c.clientID, Bootstrap: c.bootstrap})
		defer cluster.Close()
		result, err := upkeep.Compare(a, checkpoint, topics, cluster)
		for _, required := range s.alternatives() {
			if !slices.ContainsFunc(checkpoint.State.Topics.Keys(), required.MatchString) {
				result.Problems = append(result.Problems, fmt.Sprintf("A part of --topics, %s, matches no topic of the checkpoint.", required))
			}
		}
		for _, line := range slices.Concat(result.Notes, result.Problems) {
			s.printf("%s", line)
		}
		if err == nil && result.Partitions+len(result.Problems) == 0 {
			err = errors.New("--topics matches no topic of the checkpoint; ottla backup list shows them")
		} else if err == nil {
			s.printf("Compared %d records in %d partitions of the checkpoint of %s.", result.Records, result.Partitions, archive.FormatTime(checkpoint.TimeMs))
		}
		return result.Problems, source.ForBackup(err)
	}, cmp.Or(err, atErr, clusterErr)
}

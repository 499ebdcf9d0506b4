package backup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/restore"
	"github.com/ottla-io/ottla/internal/backup/upkeep"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/progress"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

func newVerify(s *command.Streams) *cobra.Command {
	cmd := newSubcommand(s, "verify --store URL", "Check that every checkpoint has all of its records, unchanged", (*session).verify)
	cmd.Long = `The command reads the whole backup. It names each object that is missing or damaged, with its offsets, and
then exits with 1.`
	f := cmd.Flags()
	f.StringP("bootstrap-server", "b", "", "also compare the records of a checkpoint with the cluster of this `host:port[,host:port]`")
	f.String("command-config", "", "a properties `file` with client settings")
	f.String("topics", ".*", "compare only the topics whose whole name matches this `regex`")
	excludeFlag(cmd)
	f.String("max-age", "", "fail if the newest checkpoint is older than this `duration`, or lacks a topic of the compared cluster")
	f.String("at", "", "compare the checkpoint of this `time` instead of the newest")
	return command.Declare(cmd, command.Checks)
}

func (s *session) verify() (err error) {
	var maxAge time.Duration
	if s.cmd.Flags().Changed("max-age") {
		if maxAge, err = s.duration("max-age", time.Millisecond); err != nil {
			return err
		}
	}
	var compare func(*archive.Archive) ([]string, error)
	if s.cmd.Flags().Changed("bootstrap-server") {
		if compare, err = s.comparison(); err != nil {
			return err
		}
	} else if given := command.GivenOf(s.cmd, "command-config", "topics", "exclude", "at"); len(given) > 0 {
		return command.Usage("--command-config, --topics, --exclude and --at need --bootstrap-server")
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
		s.printf("Read %s and %s with %s.",
			plural.Count(report.Checkpoints, "checkpoint"), plural.Count(report.DataObjects, "data object"), plural.Bytes(report.Bytes))
		gaps, err := s.checkNewest(a, maxAge)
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

// checkNewest prints the age of the newest checkpoint and what it lacks, and counts its problems. maxAge may be 0.
func (s *session) checkNewest(a *archive.Archive, maxAge time.Duration) (count int, _ error) {
	numbers, err := a.Range()
	if err != nil {
		return 0, err
	}
	c, _, err := a.Newest(numbers) // the report has the damage
	if c == nil {
		return 0, err
	}
	s.printf("The newest checkpoint, of %s, is %v old and has %s.",
		archive.FormatTime(c.TimeMs), age(c.FromMs), plural.Count(len(c.State.Topics), "topic"))
	if maxAge > 0 && time.Since(time.UnixMilli(c.FromMs)).Abs() > maxAge {
		count++
		s.printf("That is not within --max-age; check that ottla backup run is running, and the clocks.")
	}
	for _, name := range c.State.Topics.Keys() {
		if t := c.State.Topics[name]; t.Lacks != "" && c.TimeMs-t.WholeMs > restore.SlackMs(c) {
			count++
			s.printf("The newest checkpoints lack a part of topic %s: %s.", name, t.Lacks)
		}
	}
	for _, id := range c.State.Deleted.Keys() {
		if d := c.State.Deleted[id]; d.IsExcluded && c.State.Topics[d.Name] == nil {
			s.printf("The backup's --topics or --exclude now leaves out topic %s.", d.Name)
			if len(c.State.Topics) == 0 {
				count++
			}
		}
	}
	return count, err
}

func (s *session) comparison() (func(*archive.Archive) ([]string, error), error) {
	topics, err := s.selection()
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
		cluster := source.New(source.Options{Env: s.env, Queue: a.Task.Queue, Dialer: c.dialer, Name: "cluster", ClientID: c.clientID, Bootstrap: c.bootstrap, IsBackup: true})
		defer cluster.Close()
		result, err := upkeep.Compare(a, checkpoint, topics, cluster)
		result.Problems = append(result.Problems, s.unmatchedParts(checkpoint)...)
		if result.Uncovered > 0 && s.cmd.Flags().Changed("max-age") {
			result.Problems = append(result.Problems, fmt.Sprintf("The backup lacks %s; for one that is older than the checkpoint, "+
				"check the backup's --topics, or leave it out here with --exclude.", plural.Count(result.Uncovered, "topic")))
		}
		for _, line := range slices.Concat(result.Notes, result.Problems) {
			s.printf("%s", line)
		}
		if err == nil && result.Partitions+len(result.Problems) == 0 {
			err = errors.New("--topics matches no topic of the checkpoint; ottla backup list shows them")
		} else if err == nil {
			s.printf("Compared %s in %s of the checkpoint of %s. The cluster has %s in them.",
				plural.Count(result.Records, "record"), plural.Count(result.Partitions, "partition"), archive.FormatTime(checkpoint.TimeMs), plural.Count(result.Lag, "newer offset"))
		}
		return result.Problems, err
	}, cmp.Or(err, atErr, clusterErr)
}

package backup

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/restore"
	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/mirror/cutover"
)

func newApplyRetention(s *command.Streams) *cobra.Command {
	cmd := newSubcommand(s, "apply-retention --store URL --at TIME", "Give restored topics the retention that they had", (*session).applyRetention)
	cmd.Long = `A restore leaves retention.ms and retention.bytes unlimited, and prints this command with its flags. Run it when the
consumers have caught up: the brokers then delete the records that exceed the retention.`
	admin.Flags(cmd)
	f := cmd.Flags()
	f.String("at", "", "the `time` of the restored checkpoint")
	f.String("topics", ".*", "the restore's `regex` of topics; all by default")
	excludeFlag(cmd)
	f.StringSlice("rename", nil, "the restore's new name of a topic, as `old=new`; may be repeated")
	f.Bool("dry-run", false, "show the settings and what they would delete, and change nothing")
	command.DeclareFlags(cmd, command.Prints, "dry-run")
	return command.Declare(cmd, command.Changes)
}

func (s *session) applyRetention() error {
	if !s.cmd.Flags().Changed("at") { // a running backup's newest checkpoint has the unlimited retention
		return command.Usage("--at is missing; use the time that the restore has printed")
	}
	selected, selectionErr := s.selection()
	atMs, atErr := s.at()
	names, renameErr := s.renames()
	c, err := s.cluster()
	if err = cmp.Or(selectionErr, atErr, renameErr, err); err != nil {
		return err
	}
	o := restore.Options{
		Store: s.store, Dialer: c.dialer, Bootstrap: c.bootstrap, AtMs: atMs, Topics: selected.Topics, Exclude: selected.Exclude,
		Required: s.alternatives(), Groups: regexp.MustCompile("^$"), Rename: names, DryRun: command.Given(s.cmd, "dry-run"),
		OnNote: func(note string) { s.printf("%s", note) },
	}
	return s.await(func(a *archive.Archive) error {
		topics, err := restore.ApplyRetention(a.Task, o)
		if err != nil {
			return err
		}
		for _, t := range topics {
			s.printf("Topic %s: %s, which deletes %s at once.", t.Name, strings.Join(t.Retention(), ","), cmp.Or(t.Deletes, "nothing"))
		}
		s.printf("%s the retention of %s.", setVerb(o.DryRun), plural.Count(len(topics), "topic"))
		return nil
	})
}

// applyRetentionLine returns the command for the topics of this session's restore.
func (s *session) applyRetentionLine(p *restore.Plan) string {
	words := []string{"ottla backup apply-retention"}
	for _, flag := range command.GivenOf(s.cmd, "bootstrap-server", "command-config", "store", "store-config", "topics", "exclude") {
		words = append(words, "--"+flag, cutover.ShellWord(command.Text(s.cmd, flag)))
	}
	for _, t := range p.Topics {
		if t.Name != t.StoredName {
			words = append(words, "--rename", cutover.ShellWord(t.StoredName+"="+t.Name))
		}
	}
	return strings.Join(append(words, "--at", archive.FormatTime(p.TimeMs)), " ")
}

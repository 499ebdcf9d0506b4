package backup

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/upkeep"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

func newExpire(s *command.Streams) *cobra.Command {
	cmd := newSubcommand(s, "expire --store URL --keep DURATION", "Delete what only older checkpoints need", (*session).expire)
	cmd.Long = `Every time within --keep stays restorable, and so does the last complete state of each topic that is still backed
up. Older records stay as long as one of those checkpoints has them. The command may run beside a backup and a
restore. On a terminal, it asks before it deletes more than half of the checkpoints.`
	cmd.Flags().String("keep", "", "the `duration` that stays restorable, such as 12h, 30d, 4w, 6mo or 1y; m means minutes")
	cmd.Flags().Bool("dry-run", false, "count the objects, and delete nothing")
	cmd.Flags().Bool("yes", false, "do not ask on a terminal")
	command.DeclareFlags(cmd, command.Prints, "dry-run")
	return command.Declare(cmd, command.Changes)
}

func (s *session) expire() error {
	if !s.cmd.Flags().Changed("keep") {
		return command.Usage("--keep is missing")
	}
	keep, err := s.duration("keep", 0)
	if err != nil {
		return err
	}
	dryRun := command.Given(s.cmd, "dry-run")
	var confirm func(upkeep.Expiry) error
	if !dryRun && !command.Given(s.cmd, "yes") && s.isInteractive() {
		confirm = s.confirmExpiry
	}
	return s.await(func(a *archive.Archive) error {
		e, err := upkeep.Expire(a, time.Now().Add(-keep).UnixMilli(), dryRun, confirm)
		if e.PendingBytes > 0 {
			s.printf("The uploads for the next checkpoint stay, with %s. If they fill the store, stop the backup, "+
				"and delete the objects %s* unless ottla backup list --checkpoints shows checkpoint %d.",
				plural.Bytes(e.PendingBytes), archive.DataKeyPrefix(e.Pending), e.Pending)
		}
		if err != nil {
			return err
		}
		s.printExpiry(e, dryRun)
		if len(e.Damage) > 0 {
			return fmt.Errorf("%s cannot be read, and will stay with the data objects: %w; run ottla backup verify",
				plural.Count(len(e.Damage), "expired checkpoint"), e.Damage[0])
		}
		return nil
	})
}

// isInteractive does not use command.IsTerminal, which is also true for the /dev/null of a cron job.
func (s *session) isInteractive() bool {
	in, isInFile := s.In.(*os.File)
	out, isOutFile := command.FileOf(s.Out)
	return isInFile && isOutFile && term.IsTerminal(int(in.Fd())) && term.IsTerminal(int(out.Fd()))
}

func (s *session) confirmExpiry(e upkeep.Expiry) error {
	if 2*e.Expired <= e.Total {
		return nil
	}
	fmt.Fprintf(s.Out, "This deletes %d of %s. No time before %s (%v ago) can be restored afterwards. Continue? [y/N] ",
		e.Expired, plural.Count(e.Total, "checkpoint"), archive.FormatTime(e.Oldest.TimeMs), age(e.Oldest.TimeMs))
	answers := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(s.In).ReadString('\n') // a closed input declines
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answers:
		if answer == "y" || answer == "yes" {
			return nil
		}
	case <-s.cmd.Context().Done():
	}
	return errors.New("nothing was deleted; in --keep, m means minutes and mo means months")
}

func (s *session) printExpiry(e upkeep.Expiry, dryRun bool) {
	verb, tense := "Deleted", "now begins"
	if dryRun {
		verb, tense = "Would delete", "would begin"
	}
	for _, last := range e.Spared {
		s.printf("Warning: topic %s was last complete at %s, so that checkpoint stays, with all its topics; ottla backup list shows the cause. "+
			"Let a backup complete the topic, or give it up with --exclude of ottla backup run.", last.Topic, archive.FormatTime(last.TimeMs))
	}
	if len(e.Ended) > 0 {
		s.printf("The last state of these deleted or excluded topics is older than --keep: %s.", strings.Join(e.Ended, ", "))
	}
	if e.Held != nil {
		s.printf("A restore holds the checkpoint of %s, so its objects stay until a later run.", archive.FormatTime(e.Held.TimeMs))
	}
	switch {
	case e.Oldest != nil:
		s.printf("%s %s and %s with %s. The backup %s at %s.",
			verb, plural.Count(e.Checkpoints, "checkpoint"), plural.Count(e.DataObjects, "data object"), plural.Bytes(e.DataBytes), tense, archive.FormatTime(e.Oldest.TimeMs))
	case e.DataObjects > 0:
		s.printf("No checkpoint is old enough to expire. %s %s of failed checkpoints with %s.",
			verb, plural.Count(e.DataObjects, "upload"), plural.Bytes(e.DataBytes))
	default:
		s.printf("No checkpoint is old enough to expire.")
	}
}

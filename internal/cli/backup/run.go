package backup

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/backup"
	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/observe/monitor"
)

func newRun(s *command.Streams) *cobra.Command {
	cmd := newSubcommand(s, "run --store URL", "Copy a cluster into a store, and write a checkpoint in each interval", (*session).run)
	cmd.Long = `The command continues from the store's last checkpoint, and runs until it is stopped. It exits with 1 if its
first checkpoint fails, or if another backup writes to the store. It needs no right to delete objects.`
	admin.Flags(cmd)
	f := cmd.Flags()
	f.String("topics", ".*", "back up the topics whose whole name matches this `regex` (RE2); all by default")
	excludeFlag(cmd)
	f.String("groups", ".*", "back up the groups whose whole id matches this `regex`; all by default, and none for ''")
	f.String("interval", "10s", "the `duration` between checkpoints; 10s by default")
	f.String("full-copy-interval", "7d", "copy a compacted partition anew after this `duration`, so that its history can expire; 7d by default")
	f.Int64("throttle", 0, "the `bytes` per second to fetch; 0, the default, is no limit")
	f.String("metrics-listener", "", "serve Prometheus metrics at /metrics on this `host:port`, without a login")
	f.Bool("single-writer", false, "accept a store without conditional writes; you must make sure that no two runs overlap")
	f.Bool("skip-hidden-offsets", false, "skip offsets at a log's end for which the cluster returns no records, as Redpanda does; a very slow record may be lost")
	f.Uint8("fenced-exit-code", 1, "the exit `code` if another backup writes to the store, for a service manager; 1 by default")
	f.Bool("once", false, "exit at the first checkpoint that has everything, or with 1 after a minute without progress")
	return command.Declare(cmd, command.Changes)
}

func (s *session) run() error {
	o := backup.Options{Store: s.store, Required: s.alternatives(), SkipsGroups: command.Text(s.cmd, "groups") == ""}
	var errs [5]error
	var selected archive.Selection
	selected, errs[0] = s.selection()
	o.Topics, o.Exclude = selected.Topics, selected.Exclude
	o.Groups, errs[1] = s.pattern("groups")
	o.Interval, errs[2] = s.duration("interval", 100*time.Millisecond)
	o.FullCopyInterval, errs[3] = s.duration("full-copy-interval", time.Second)
	o.Throttle, errs[4] = s.throttle()
	o.IsSingleWriter = command.Given(s.cmd, "single-writer")
	o.SkipsHidden = command.Given(s.cmd, "skip-hidden-offsets")
	o.Once, _ = s.cmd.Flags().GetBool("once")
	if err := cmp.Or(errs[:]...); err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	o.Dialer, o.Bootstrap, o.ClientID = c.dialer, c.bootstrap, c.clientID
	m := &monitor.Backup{Interval: o.Interval}
	if addr := command.Text(s.cmd, "metrics-listener"); addr != "" {
		stop, err := m.Serve(addr)
		if err != nil {
			return err
		}
		defer stop()
	}
	o.OnStatus = func(status backup.Status) { m.Status.Store(&status) }
	switch err := s.await(func(a *archive.Archive) error { return backup.Run(a.Task, o) }); {
	case errors.Is(err, task.ErrStopped) && !o.Once:
		return nil
	case errors.Is(err, backup.ErrFenced):
		s.env.Logger().Error("Stopping the backup", "cause", err)
		code, _ := s.cmd.Flags().GetUint8("fenced-exit-code")
		return command.Exit(int(code))
	case err != nil && !o.Once:
		s.env.Logger().Error("Stopping the backup", "cause", err)
		return command.Exit(1)
	case err != nil:
		return err
	}
	status := m.Status.Load()
	s.printf("Checkpoint %d of %s has %s and %s. New records: %s.",
		status.Last.Number, archive.FormatTime(status.Last.TimeMs), plural.Count(len(status.Last.State.Topics), "topic"), plural.Count(len(status.Last.State.Groups), "group"), plural.Bytes(status.Bytes))
	if status.MissedOffsets > 0 {
		return errors.New("the cluster has deleted records before they were backed up; ottla backup list names them; run the backup more often")
	}
	if problems := s.unmatchedParts(status.Last); len(problems) > 0 {
		s.printf("%s", strings.Join(problems, "\n"))
		return errors.New("the backup lacks a part of --topics; correct or remove that part, or give the user Describe on its topic")
	}
	return nil
}

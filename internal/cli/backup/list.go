package backup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/restore"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/progress"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

func newList(s *command.Streams) *cobra.Command {
	cmd := newSubcommand(s, "list --store URL", "Show the times and the topics that can be restored, deleted ones too", (*session).list)
	f := cmd.Flags()
	f.String("topics", ".*", "only the topics whose whole name matches this `regex`")
	excludeFlag(cmd)
	f.Bool("sizes", false, "add the number of offsets and bytes of each topic, which reads every checkpoint")
	f.String("at", "", "show the backup as it was at this `time`, in RFC 3339 or as a duration ago")
	f.Bool("checkpoints", false, "list the checkpoints instead, the newest first")
	f.Bool("json", false, "print JSON")
	return command.Declare(cmd, command.Prints)
}

type listing struct {
	ClusterID   string                     `json:"clusterId"`
	From        string                     `json:"from"`
	To          string                     `json:"to"`
	Groups      int                        `json:"groups"`
	Stale       map[archive.Section]string `json:"stale,omitempty"`
	Topics      []listedTopic              `json:"topics,omitempty"`
	Checkpoints []listedCheckpoint         `json:"checkpoints,omitempty"`
}

// listedTopic has no times if no checkpoint has all of it.
type listedTopic struct {
	Name       string   `json:"name"`
	ID         string   `json:"id"`
	Partitions int32    `json:"partitions"`
	From       string   `json:"from,omitempty"`
	To         string   `json:"to,omitempty"`
	IsDeleted  bool     `json:"deleted,omitempty"`
	IsExcluded bool     `json:"excluded,omitempty"`
	Lacks      string   `json:"lacks,omitempty"`
	Missed     string   `json:"missed,omitempty"`
	Offsets    *int64   `json:"offsets,omitempty"`
	Bytes      *int64   `json:"bytes,omitempty"`
	Events     []string `json:"events,omitempty"`
}

type listedCheckpoint struct {
	Number int64 `json:"number"`
	// The checkpoint has what was committed before From, and nothing that was written after Time.
	From       string   `json:"from,omitempty"`
	Time       string   `json:"time,omitempty"`
	Incomplete []string `json:"incompleteTopics,omitempty"`
	Damage     string   `json:"damage,omitempty"`
}

func (s *session) list() error {
	topics, err := s.selection()
	atMs, atErr := s.at()
	if err = cmp.Or(err, atErr); err != nil {
		return err
	}
	var l listing
	err = s.await(func(a *archive.Archive) error {
		numbers, err := a.Range()
		if err != nil {
			return err
		}
		newest, err := s.newest(a, numbers, atMs)
		if err != nil {
			return err
		}
		numbers.First, numbers.Last = min(numbers.First, newest.Number), newest.Number
		times, err := a.Times(numbers)
		if err != nil {
			return err
		}
		times.OldestMs = min(times.OldestMs, newest.TimeMs)
		l = listing{
			ClusterID: newest.ClusterID, From: archive.FormatTime(times.OldestMs), To: archive.FormatTime(newest.TimeMs),
			Groups: len(newest.State.Groups), Stale: newest.Stale,
		}
		if s.cmd.Flags().Changed("checkpoints") {
			l.Checkpoints, err = listCheckpoints(a, numbers, topics.Has)
			return err
		}
		l.Topics, err = s.listTopics(a, numbers, times, newest, topics)
		return err
	})
	if isJSON, _ := s.cmd.Flags().GetBool("json"); err == nil && isJSON {
		return json.NewEncoder(s.Out).Encode(l)
	} else if err != nil {
		return err
	}
	return s.printListing(l)
}

// newest is restore.Select, but only warns of damaged checkpoints at the end.
func (s *session) newest(a *archive.Archive, numbers archive.Range, atMs int64) (*archive.Checkpoint, error) {
	if atMs != 0 {
		return restore.Select(a, atMs)
	}
	c, skipped, err := a.Newest(numbers)
	if len(skipped) > 0 {
		fmt.Fprintf(s.Err, "Warning: the newest checkpoint cannot be read: %v.\n", skipped[0])
	}
	if c == nil && err == nil {
		err = errors.New("no checkpoint can be read; run ottla backup verify")
	}
	return c, err
}

func (s *session) listTopics(a *archive.Archive, numbers archive.Range, times archive.Times, c *archive.Checkpoint, topics archive.Selection) (all []listedTopic, _ error) {
	bar := progress.NewCounter(s.Err)
	defer bar.Clear()
	a.OnLocate = s.locating(bar)
	found := archive.Incarnations(times, c, topics.Has)
	effort := archive.NoSizes
	if command.Given(s.cmd, "sizes") {
		effort = archive.AllSizes
	}
	if err := a.Measure(numbers, c, found, effort); err != nil {
		return nil, err
	}
	for _, t := range found {
		listed := listedTopic{
			Name: t.Name, ID: t.ID, Partitions: t.Partitions, IsDeleted: t.IsDeleted, IsExcluded: t.IsExcluded, Offsets: t.Offsets, Bytes: t.Bytes,
		}
		if t.ToMs > 0 {
			listed.From, listed.To = archive.FormatTime(t.FromMs), archive.FormatTime(t.ToMs)
		}
		if t.Topic != nil {
			listed.Lacks = t.Topic.Lacks
			listed.Events = t.Topic.Losses(times)
			if t.Topic.MissedMs >= times.OldestMs {
				listed.Missed = t.Topic.Missed
			}
		}
		all = append(all, listed)
	}
	return all, nil
}

func numberOrDash(n *int64) string {
	if n == nil {
		return "-"
	}
	return strconv.FormatInt(*n, 10)
}

func listCheckpoints(a *archive.Archive, numbers archive.Range, isWanted func(string) bool) (all []listedCheckpoint, failure error) {
	err := a.Back(numbers.Last, archive.Width, func(number int64, c *archive.Checkpoint, err error) bool {
		if number < numbers.First {
			return false
		}
		listed := listedCheckpoint{Number: number}
		if err == nil {
			c, err = a.Complete(c)
		}
		switch {
		case archive.IsDamage(err):
			listed.Damage = err.Error()
		case err != nil:
			failure = err
			return false
		default:
			listed.From, listed.Time = archive.FormatTime(c.FromMs), archive.FormatTime(c.TimeMs)
			listed.Incomplete = slices.DeleteFunc(c.State.Topics.Keys(), func(name string) bool { return c.State.Topics[name].Lacks == "" || !isWanted(name) })
		}
		all = append(all, listed)
		return true
	})
	return all, cmp.Or(err, failure)
}

func (s *session) printListing(l listing) error {
	s.printf("Backup of cluster %s, from %s to %s, with %s.", l.ClusterID, l.From, l.To, plural.Count(l.Groups, "group"))
	for _, section := range slices.Sorted(maps.Keys(l.Stale)) {
		s.printf("Its %s are outdated or absent: %s.", section, l.Stale[section])
	}
	table := tabwriter.NewWriter(s.Out, 0, 0, 2, ' ', 0)
	showsSizes := command.Given(s.cmd, "sizes")
	switch {
	case l.Checkpoints != nil:
		fmt.Fprintln(table, "CHECKPOINT\tTIME\tINCOMPLETE")
	case showsSizes:
		fmt.Fprintln(table, "TOPIC\tPARTITIONS\tFROM\tTO\tOFFSETS\tBYTES\tNOTE")
	default: // scripts read these columns by their position
		fmt.Fprintln(table, "TOPIC\tPARTITIONS\tFROM\tTO\tNOTE")
	}
	for _, c := range l.Checkpoints {
		fmt.Fprintf(table, "%d\t%s\t%s\n", c.Number, cmp.Or(c.Time, "-"), command.Printable(cmp.Or(c.Damage, strings.Join(c.Incomplete, " "), "-")))
	}
	for _, t := range l.Topics {
		var notes []string
		if t.IsDeleted {
			notes = append(notes, "deleted")
		}
		if t.IsExcluded {
			notes = append(notes, "then excluded by the backup's --topics or --exclude")
		}
		if t.Lacks != "" {
			notes = append(notes, "incomplete: "+t.Lacks)
		}
		if t.Missed != "" {
			notes = append(notes, "missed "+t.Missed)
		}
		notes = append(notes, t.Events...)
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\t", command.Printable(t.Name), t.Partitions, cmp.Or(t.From, "-"), cmp.Or(t.To, "-"))
		if showsSizes {
			fmt.Fprintf(table, "%s\t%s\t", numberOrDash(t.Offsets), numberOrDash(t.Bytes))
		}
		fmt.Fprintln(table, command.Printable(cmp.Or(strings.Join(notes, "; "), "-")))
	}
	err := table.Flush()
	names := slices.CompactFunc(slices.Clone(l.Topics), func(a, b listedTopic) bool { return a.Name == b.Name })
	if !showsSizes && len(names) < len(l.Topics) {
		fmt.Fprintln(s.Err, "Some topics have had the same name. Add --sizes to see how much each one holds.")
	}
	return err
}

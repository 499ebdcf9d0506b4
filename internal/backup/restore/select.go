package restore

import (
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/backup/archive"
)

// leastSlack is how far a checkpoint may at least lie before the time that it stands for.
const leastSlack = time.Minute

func slackMs(c *archive.Checkpoint) int64 { return max(leastSlack.Milliseconds(), 2*c.IntervalMs) }

// Select returns the last checkpoint up to a time, or the newest if atMs is 0. It fails if the backup was
// not running at about that time.
func Select(a *archive.Archive, atMs int64) (*archive.Checkpoint, error) {
	numbers, err := a.Range()
	if err != nil {
		return nil, err
	}
	if atMs == 0 {
		c, skipped, err := a.Newest(numbers)
		switch {
		case err != nil:
			return nil, err
		case len(skipped) > 0 && c != nil:
			return nil, fmt.Errorf("the newest checkpoint cannot be read: %w; --at %s selects the last one that can", skipped[0], archive.FormatTime(c.TimeMs))
		case c == nil:
			return nil, fmt.Errorf("no checkpoint can be read; run ottla backup verify")
		}
		return c, nil
	}
	c, err := a.At(numbers, atMs)
	switch {
	case err != nil:
		return nil, err
	case c == nil:
		oldest, err := a.Oldest(numbers)
		if err != nil || oldest == nil {
			return nil, fmt.Errorf("no checkpoint up to %s can be read; run ottla backup verify", archive.FormatTime(atMs))
		}
		return nil, fmt.Errorf("%s is before the backup, which begins at %s", archive.FormatTime(atMs), archive.FormatTime(oldest.TimeMs))
	case atMs-c.TimeMs > slackMs(c) || atMs > a.Task.NowMs():
		return nil, fmt.Errorf("the backup has no checkpoint near %s; --at %s selects the last one before it", archive.FormatTime(atMs), archive.FormatTime(c.TimeMs))
	}
	return c, nil
}

// lacking returns the first selected topic of which a checkpoint lacks a part, and the number of such topics.
func (o *Options) lacking(c *archive.Checkpoint) (first string, count int) {
	for name, t := range c.State.Topics {
		if t.Lacks != "" && o.Topics.MatchString(name) {
			if count++; first == "" || name < first {
				first = name
			}
		}
	}
	return first, count
}

// choose returns the last checkpoint up to the requested time that has all of the selected topics.
func (o *Options) choose(a *archive.Archive) (*archive.Checkpoint, error) {
	last, err := Select(a, o.AtMs)
	if err != nil {
		return nil, err
	}
	name, count := o.lacking(last)
	if count == 0 || o.AcceptLag {
		return last, nil
	}
	numbers, err := a.Range()
	for c := last; err == nil && c.Number > numbers.First; {
		if c, _, err = a.Newest(archive.Range{First: numbers.First, Last: c.Number - 1}); c == nil || max(o.AtMs, last.TimeMs)-c.TimeMs > slackMs(last) {
			break
		}
		if earlier := c.State.Topics[name]; earlier == nil || earlier.ID != last.State.Topics[name].ID {
			break // going on would hide that the topic is left out
		}
		if _, n := o.lacking(c); n == 0 {
			return c, nil
		}
	}
	if err != nil {
		return nil, err
	}
	t, remedy := last.State.Topics[name], "leave it out of --topics"
	if t.WholeMs > 0 {
		remedy = "use --at " + archive.FormatTime(t.WholeMs) + ", when it was last whole"
	}
	return nil, fmt.Errorf("the checkpoint of %s lacks a part of %d topics, such as %s (%s); %s, or restore what there is with --accept lag",
		archive.FormatTime(last.TimeMs), count, name, t.Lacks, remedy)
}

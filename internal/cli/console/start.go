package console

import (
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

// start is where a consumer begins in each partition, in the terms of ListOffsets.
type start struct {
	when int64 // a time in ms, or one of admin.OffsetTimes
	back int64 // offsets before that
}

// parseStart reads --tail and --since. It returns nil without them.
func parseStart(cmd *cobra.Command, inGroup bool, now time.Time) (*start, error) {
	given := command.GivenOf(cmd, "tail", "since")
	if len(given) == 0 {
		return nil, nil
	}
	if inGroup {
		return nil, command.Usagef("--%s cannot be combined with a group, whose offsets it would move; "+
			"leave out --group and group.id, or use ottla consumer-groups --reset-offsets", given[0])
	}
	if err := command.RefuseTogether(cmd, given[0], append(given[1:], "from-beginning", "offset")...); err != nil {
		return nil, err
	}
	text := command.Text(cmd, given[0])
	if given[0] == "tail" {
		n, err := command.Int64(cmd, "tail")
		if err != nil || n < 0 {
			return nil, command.Usagef("--tail: value '%s' is invalid; use a number of 0 or more", text)
		}
		return &start{when: admin.OffsetTimes["latest"], back: n}, nil
	}
	at, err := command.Moment(cmd, "since", now)
	return &start{when: at.UnixMilli()}, err
}

// parseUntil reads --until. It returns the zero time without it.
func parseUntil(cmd *cobra.Command, from *start, now time.Time) (time.Time, error) {
	if !command.Given(cmd, "until") {
		return time.Time{}, nil
	}
	until, err := command.Moment(cmd, "until", now)
	if err == nil && from != nil && until.UnixMilli() <= from.when {
		return until, command.Usage("--until is not after --since, so no record could be printed; a duration counts back from now, as in --since 2h --until 1h")
	}
	return until, err
}

func (s start) offset() kgo.Offset {
	if s.when >= 0 {
		return kgo.NewOffset().AfterMilli(s.when)
	}
	return kgo.NewOffset().AtEnd().Relative(-s.back)
}

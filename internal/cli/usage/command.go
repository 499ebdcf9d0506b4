package usage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

// NewExplainTopic makes the subcommand topic of explain.
func NewExplainTopic(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use: "topic [NAME]", Short: "Show who writes and reads a topic, or list all topics by size", Args: cobra.MaximumNArgs(1),
		Long: `Show a topic's producers, readers and groups, its size, retention and protection, and the ACLs that cover it.
Without a name, list all topics by size, with their last write and read.

Brokers count requests in memory, so the output says since when they know. The exit code is 1 if a part is left out.`,
		Example: `  ottla explain topic orders
  ottla explain topic --json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return connect(s, cmd, (*run).listTopics)
			}
			if args[0] == "" {
				return command.Usage("the topic's name is empty; leave it out to list all topics")
			}
			return connect(s, cmd, func(r *run, ctx context.Context) error { return r.explainTopic(ctx, args[0]) })
		},
	}
	command.OfferJSON(s, cmd)
	return command.Declare(cmd, command.Prints)
}

// NewExplainUser makes the subcommand user of explain.
func NewExplainUser(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use: "user NAME", Short: "Show a user's connections, and the topics that it uses", Args: cobra.ExactArgs(1),
		Long: `Show a user's open connections to the brokers, with their times of login, and the topics that it writes and reads.
The connections need Alter on the cluster. The exit code is 1 if a part is left out.`,
		Example: `  ottla explain user billing`,
		RunE: func(cmd *cobra.Command, args []string) error {
			name := strings.TrimPrefix(args[0], userPrefix)
			if name == "" {
				return command.Usage("the user's name is empty; a client without a login is ANONYMOUS")
			}
			return connect(s, cmd, func(r *run, ctx context.Context) error { return r.explainUser(ctx, userPrefix+name) })
		},
	}
	command.OfferJSON(s, cmd)
	return command.Declare(cmd, command.Prints)
}

const userPrefix = "User:"

// run is one run of a command. Its parts are gathered side by side, so that a silent broker is awaited once.
type run struct {
	*admin.Client

	mu   sync.Mutex
	gaps []string
}

func connect(s *command.Streams, cmd *cobra.Command, job func(*run, context.Context) error) error {
	if len(command.GivenOf(cmd, "snapshot", "bootstrap-controller")) > 0 {
		return command.Usagef("explain %s needs --bootstrap-server, because only running brokers know their clients", cmd.Name())
	}
	client, err := admin.NewForExplain(s, cmd)
	if err != nil {
		return err
	}
	defer client.Close()
	r := &run{Client: client}
	if err := job(r, cmd.Context()); err != nil {
		return err
	}
	if r.gaps == nil {
		return nil
	}
	slices.Sort(r.gaps)
	return errors.New("Left out: " + strings.Join(r.gaps, "\nLeft out: "))
}

// leaveOut notes a part that is missing because of err, unless that is nil.
func (r *run) leaveOut(what string, err error) {
	if err == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.gaps = append(r.gaps, fmt.Sprintf("%s: %v", what, err))
}

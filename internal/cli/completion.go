package cli

import (
	"context"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

// completionPatience leaves the process time to start and to end within a second.
const completionPatience = 800 * time.Millisecond

// shellSafe matches the names that are offered. Any client can name a group, and the shells' completion
// scripts evaluate the words of a command line.
var shellSafe = regexp.MustCompile(`^[\pL\pN_.][\pL\pN_.@+/-]*$`)

// lister returns the names that it could get.
type lister func(ctx context.Context, client *admin.Client) []string

// asksForCompletion reports whether the arguments come from a shell's completion script.
func asksForCompletion(args []string) bool {
	return len(args) > 0 && (args[0] == cobra.ShellCompRequestCmd || args[0] == cobra.ShellCompNoDescRequestCmd)
}

// prepareCompletion registers the completions of a command and of its subcommands. Cobra keeps them, and with them all
// commands, until the process ends, so a process that runs many command lines must not call it for each.
func prepareCompletion(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		prepareCompletion(sub)
	}
	command.RegisterCompletions(cmd)
	if contactsCluster(cmd) {
		completeNames(cmd)
	}
}

func completeNames(cmd *cobra.Command) {
	// The registration fails for a command without the flag.
	_ = cmd.RegisterFlagCompletionFunc("topic", completeFrom(topicNames))
	_ = cmd.RegisterFlagCompletionFunc("group", completeFrom(groupNames))
	switch cmd.CommandPath() {
	case "ottla explain group":
		cmd.ValidArgsFunction = completeFrom(groupNames)
	case "ottla explain partition":
		cmd.ValidArgsFunction = completeFrom(partitionNames)
	}
}

func completeFrom(list lister) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, prefix string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
		// The requests end first, so that a listing can return what the responding brokers have sent.
		ctx, cancel := context.WithTimeout(context.Background(), completionPatience*9/10)
		defer cancel()
		found := make(chan []string, 1)
		go func() { found <- listQuietly(ctx, cmd, list) }() // a login can block without a context
		select {
		case names = <-found:
		case <-time.After(completionPatience):
		}
		slices.Sort(names)
		names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) || !shellSafe.MatchString(name) })
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

func listQuietly(ctx context.Context, cmd *cobra.Command, list lister) []string {
	var warnings strings.Builder
	err := admin.ChooseCluster(&command.Streams{Out: io.Discard, Err: &warnings}, cmd)
	if err != nil || strings.Contains(warnings.String(), admin.LoginElsewhere) {
		return nil // a login must not go to another address unless the user sees the warning
	}
	client, err := admin.Dial(ctx, &command.Streams{Out: io.Discard, Err: io.Discard}, cmd)
	if err != nil {
		return nil
	}
	defer client.Close()
	return list(ctx, client)
}

func topicNames(ctx context.Context, client *admin.Client) (names []string) {
	topics, _ := client.Topics(ctx)
	for _, t := range topics {
		names = append(names, *t.Topic)
	}
	return names
}

func partitionNames(ctx context.Context, client *admin.Client) (names []string) {
	topics, _ := client.Topics(ctx)
	for _, t := range topics {
		for _, tp := range admin.PartitionsOf(t) {
			names = append(names, tp.String())
		}
	}
	return names
}

func groupNames(ctx context.Context, client *admin.Client) (names []string) {
	groups, _ := client.ListGroups(ctx, nil, nil)
	for _, g := range groups {
		names = append(names, g.Group)
	}
	return names
}

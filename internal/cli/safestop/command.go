package safestop

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

const (
	// retryDelay is the shortest pause between two checks of --wait.
	retryDelay = 500 * time.Millisecond
	// reportInterval is the shortest time between two reports of --wait.
	reportInterval = 10 * time.Second
)

// New returns the command safe-to-stop.
func New(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "safe-to-stop --id N [flags]",
		Short: "Check that the quorum and the partitions stay writable without a node",
		Long: `Exit with 0 if, without the node, a majority of the voters is caught up, each of the node's partitions has
min.insync.replicas replicas in sync, and the other brokers have memory for its groups and transactional ids. Otherwise
name what blocks, and exit with 1. A voter or a replica counts only if its node responds during the check, and a replica
only if its disk is not full. The command changes nothing, and works on Kafka too.

It needs Describe on the cluster, and Describe and DescribeConfigs on every topic of the node.`,
		Example: `  ottla cluster safe-to-stop --bootstrap-server kafka-1:9092 --id 2
  ottla cluster safe-to-stop --id 2 --wait --timeout 30m && systemctl restart ottla
  ottla cluster safe-to-stop --id 2 --ignore-topic 'scratch-.*'`,
		Args: command.ArgparseNoArgs, Annotations: command.ReadAs(command.Argparse4j),
		RunE: func(cmd *cobra.Command, _ []string) error { return run(cmd.Context(), s, cmd) },
	}
	f := cmd.Flags()
	f.StringP("bootstrap-server", "b", "", "brokers to contact, as `host:port[,host:port]` (default "+admin.DefaultBootstrap+")")
	f.StringP("command-config", "c", "", "a properties `file` with client settings")
	f.Int32P("id", "i", 0, "the `id` of the broker or controller")
	f.Bool("wait", false, "repeat the check until the node is safe to stop")
	command.DurationFlag(f, "timeout", 0, "the `duration` for which --wait waits, such as 30m (default: without limit)")
	f.String("ignore-topic", "", "topics that may become unavailable, as a regular `expression`")
	return command.Declare(cmd, command.Checks)
}

func run(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if err := command.ArgparseRequired(cmd, "id"); err != nil {
		return err
	}
	c := &checker{ignores: func(string) bool { return false }}
	c.node, _ = cmd.Flags().GetInt32("id")
	wait := command.Given(cmd, "wait")
	timeout, _ := cmd.Flags().GetDuration("timeout")
	if command.Given(cmd, "timeout") && (!wait || timeout <= 0) {
		return command.Usage("--timeout needs --wait and a positive duration")
	}
	if command.Given(cmd, "ignore-topic") {
		pattern, err := admin.TopicPattern(command.Text(cmd, "ignore-topic"))
		if err != nil {
			return err
		}
		c.ignores = pattern.MatchString
	}
	var err error
	if c.client, err = admin.Dial(ctx, s, cmd); err != nil {
		return err
	}
	defer c.client.Close()
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}

	v, err := c.check(ctx)
	if wait {
		v, err = c.repeat(ctx, v, err)
	}
	if err != nil {
		return fmt.Errorf("cannot tell whether node %d is safe to stop: %w", c.node, err)
	}
	v.print(s.Out, c.node)
	if !v.isSafe() {
		return command.Exit(1)
	}
	return nil
}

// repeat checks again until the node is safe to stop, an error is final or ctx ends. It returns the
// last complete result.
func (c *checker) repeat(ctx context.Context, v verdict, err error) (verdict, error) {
	var reported string
	var reportedAt time.Time
	for pause := retryDelay; (err != nil || !v.isSafe()) && !isFinal(err) && ctx.Err() == nil; {
		var text strings.Builder
		if err != nil {
			fmt.Fprintf(&text, "The check failed: %v\n", err)
		} else {
			v.print(&text, c.node)
		}
		if text.String() != reported && time.Since(reportedAt) >= reportInterval {
			reported, reportedAt = text.String(), time.Now()
			fmt.Fprintf(c.client.Err, "%sWaiting.\n", reported)
		}
		if admin.Sleep(ctx, pause) != nil {
			return v, err
		}
		began := time.Now()
		next, nextErr := c.check(ctx)
		if ctx.Err() != nil {
			break
		}
		v, err = next, nextErr
		pause = max(retryDelay, time.Since(began)) // the check of a large cluster is expensive
	}
	return v, err
}

// finalError is an error that waiting does not cure.
type finalError struct{ error }

func isFinal(err error) bool {
	var final finalError
	return err != nil && (errors.As(err, &final) || admin.Rejected(err) || admin.CauseOf(err) == admin.NotServed)
}

func (v verdict) print(w io.Writer, node int32) {
	if v.isSafe() {
		fmt.Fprintf(w, "Node %d is safe to stop.\n", node)
	} else {
		fmt.Fprintf(w, "Node %d is not safe to stop:\n", node)
	}
	for _, line := range v.blockers {
		fmt.Fprintf(w, "  %s\n", line)
	}
	for _, line := range v.notes {
		fmt.Fprintf(w, "Note: %s\n", line)
	}
}

package health

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/observe/survey"
)

const (
	exitUnhealthy, exitUnknown = 1, 2
	pauseBetweenSurveys        = 500 * time.Millisecond
)

// New makes the command health.
func New(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "health [flags]",
		Short: "Say whether a cluster is healthy, and what is wrong",
		Long: `Check the way from this machine to each broker, then the quorum, the brokers, the partitions and the nodes' conditions.
Then show which clients the nodes refuse, which groups are behind, and which addresses of other listeners fail.
Each cause is printed once, worst first, with its symptoms, its remedy and the next command. Nothing is changed.

The exit code is 0 for healthy, 1 for unhealthy, and 2 if the command cannot tell. Neither a risk nor an application changes it.
A standby controller counts as down 2 s after its last fetch.`,
		Example: `  ottla health
  ottla health --wait 2m --json
  ottla health --bootstrap-controller kafka-1:9093`,
		Args:        cobra.NoArgs,
		Annotations: map[string]string{command.ErrorCodeKey: fmt.Sprint(exitUnknown)},
		RunE:        func(cmd *cobra.Command, _ []string) error { return run(cmd.Context(), s, cmd) },
	}
	admin.Flags(cmd)
	admin.ControllerFlag(cmd)
	cmd.Flags().Bool("json", false, "print the result as JSON")
	command.DurationFlag(cmd.Flags(), "wait", 0, "check again until the cluster is healthy, for this `duration`, such as 2m")
	command.DurationFlag(cmd.Flags(), "timeout", admin.ShortTime, fmt.Sprintf("the `duration` that a node has for each response (default %v)", admin.ShortTime))
	return command.Declare(cmd, command.Checks)
}

func run(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	r, err := check(ctx, s, cmd)
	if err != nil && (command.IsUsage(err) || !command.Given(cmd, "json")) {
		return err
	}
	if err != nil {
		r = &Report{Status: survey.Unknown, Releases: []release{}, Findings: []finding{}, NotChecked: []string{"everything: " + err.Error()}}
	}
	if !command.Given(cmd, "json") {
		r.Print(s.Out)
	} else if err := command.PrintJSON(s.Out, r); err != nil {
		return err
	}
	return command.Exit(map[survey.Status]int{survey.Healthy: 0, survey.Unhealthy: exitUnhealthy, survey.Unknown: exitUnknown}[r.Status])
}

func check(ctx context.Context, s *command.Streams, cmd *cobra.Command) (*Report, error) {
	target, err := targetOf(s, cmd)
	if err != nil {
		return nil, err
	}
	wait, _ := cmd.Flags().GetDuration("wait")
	deadline := time.Now().Add(wait)
	var joining joinWait
	for told := ""; ; {
		taken, err := Take(ctx, s, target)
		if err != nil {
			return nil, err
		}
		r := taken.Report(cmd)
		if joining.isDone(r, time.Now()) || !time.Now().Before(deadline) {
			return r, nil
		}
		if len(r.Findings) > 0 && r.Findings[0].Title != told {
			told = r.Findings[0].Title
			printLine(s.Err, "Waiting: %s.", told)
		}
		if admin.Sleep(ctx, pauseBetweenSurveys) != nil {
			return r, nil
		}
	}
}

func targetOf(s *command.Streams, cmd *cobra.Command) (t Target, err error) {
	if err := command.RefuseTogether(cmd, "bootstrap-server", "bootstrap-controller"); err != nil {
		return t, err
	}
	if command.Given(cmd, "timeout") {
		t.Timeout, _ = cmd.Flags().GetDuration("timeout")
		if t.Timeout <= 0 {
			return t, command.Usage("--timeout must be above 0")
		}
	}
	servers, _ := admin.Bootstrap(s, cmd)
	t.Bootstrap = cmp.Or(command.Text(cmd, "bootstrap-controller"), servers)
	t.WithApplications = true
	t.IsControllers = command.Given(cmd, "bootstrap-controller")
	t.Props, err = admin.ReadClientFile(s.Err, command.Text(cmd, "command-config"))
	return t, err
}

package kubernetes

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// voterCount is how many pods, from pod 0 on, are controllers too.
const voterCount = 3

// New makes the command kubernetes.
func New(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use: "kubernetes", Short: "The steps of the Helm chart", Hidden: true, Args: command.UnknownSubcommand("apply, configure or renew"),
		RunE: func(*cobra.Command, []string) error {
			return command.Usage("name a subcommand: apply, configure or renew")
		},
	}
	apply := &cobra.Command{
		Use: "apply STATEFULSET JOB", Short: "Bring the pods to what the chart's values declare", Hidden: true, Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			j, err := newJob(s, args[0])
			if err != nil {
				return err
			}
			return j.apply(cmd.Context(), args[1])
		},
	}
	renew := &cobra.Command{
		Use: "renew STATEFULSET", Short: "Renew the nodes' certificate if it is due", Hidden: true, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			j, err := newJob(s, args[0])
			if err != nil {
				return err
			}
			return j.renew(cmd.Context())
		},
	}
	cmd.AddCommand(command.Declare(apply, command.Changes), command.Declare(renew, command.Changes), newConfigure())
	command.DeclareSignals(cmd, command.CleansUp)
	return cmd
}

// release is one installation of the chart. Its methods repeat the names that the templates give.
type release struct{ name, namespace string }

func (r release) pod(id int) string   { return fmt.Sprintf("%s-%d", r.name, id) }
func (r release) claim(id int) string { return "data-" + r.pod(id) }
func (r release) host(id int) string {
	return fmt.Sprintf("%s.%s.%s.svc", r.pod(id), r.name, r.namespace)
}
func (r release) identitySecret() string { return r.name + "-identity" }

func (r release) voterHosts() (hosts []string) {
	for id := range voterCount {
		hosts = append(hosts, r.host(id))
	}
	return hosts
}

package nodes

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/java"
)

// AddTools adds what kafka-cluster.sh does to the command that runs a cluster; called as that script it does nothing else.
func AddTools(s *command.Streams, cmd *cobra.Command) {
	if s.AsKafka {
		cmd.Annotations = command.ReadAs(command.Argparse4j)
		cmd.Args = command.ArgparseChoice("cluster-id", "unregister", "unregister-controller", "list-endpoints", "api-versions")
		cmd.RunE = func(*cobra.Command, []string) error { return command.Usage("a command is required") }
	}
	unregister := clusterTool(s, command.Changes, "unregister", "Unregister a broker that will not return", unregisterBroker)
	unregister.Flags().Int32P("id", "i", 0, "the broker's `id`")
	controller := clusterTool(s, command.Changes, "unregister-controller", "Unregister a controller that will not return", unregisterController)
	controller.Flags().Int32P("id", "i", 0, "the controller's `id`")
	endpoints := clusterTool(s, command.Prints, "list-endpoints", "List the endpoints of the brokers or the controllers", listEndpoints)
	endpoints.Flags().Bool("include-fenced-brokers", false, "also list fenced brokers")
	cmd.AddCommand(clusterTool(s, command.Prints, "cluster-id", "Show the cluster id", showClusterID), unregister, controller, endpoints,
		clusterTool(s, command.Prints, "api-versions", "Show the API versions that each broker or controller supports", clusterAPIVersions))
}

// clusterRun is one run of a subcommand.
type clusterRun struct {
	*admin.Client
	cmd *cobra.Command
}

func clusterTool(s *command.Streams, job command.Job, name, short string, run func(context.Context, *clusterRun) error) *cobra.Command {
	cmd := &cobra.Command{
		Use: name + " [flags]", Short: short, Args: command.ArgparseNoArgs, Annotations: command.ReadAs(command.Argparse4j),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkClusterFlags(s, cmd); err != nil {
				return err
			}
			if command.Text(cmd, "config") != "" && command.Text(cmd, "command-config") != "" {
				return errors.New("--config cannot be combined with --command-config")
			}
			a, err := admin.DialWith(cmd.Context(), s, cmd, admin.RenamedConfig(s, cmd, "config"))
			if err != nil {
				return err
			}
			defer a.Close()
			return admin.Classed(run(cmd.Context(), &clusterRun{a, cmd}))
		},
	}
	f := cmd.Flags()
	f.StringP("bootstrap-server", "b", "", "brokers to contact, as `host:port[,host:port]` (default "+admin.DefaultBootstrap+")")
	f.StringP("bootstrap-controller", "C", "", "controllers to contact instead, as `host:port[,host:port]`")
	f.StringP("command-config", "c", "", "a properties `file` with client settings")
	f.String("config", "", "deprecated: use --command-config")
	_ = f.MarkHidden("config")
	return command.Declare(cmd, job)
}

func checkClusterFlags(s *command.Streams, cmd *cobra.Command) error {
	if err := command.ArgparseOneOf(cmd, "bootstrap-server", "bootstrap-controller"); err != nil {
		return err
	}
	if cmd.Flags().Lookup("id") != nil {
		if err := command.ArgparseRequired(cmd, "id"); err != nil {
			return err
		}
	}
	if admin.Unaddressed(s, cmd) {
		return command.Usage("--bootstrap-server or --bootstrap-controller is required")
	}
	return nil
}

func showClusterID(ctx context.Context, c *clusterRun) error {
	cluster, err := c.DescribeCluster(ctx, admin.WithoutFenced)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Cluster ID: %s\n", cluster.ClusterID)
	return nil
}

func unregisterBroker(ctx context.Context, c *clusterRun) error {
	id, _ := c.cmd.Flags().GetInt32("id")
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = id
	answer, err := c.Ask(ctx, "unregisterBroker", req)
	if errors.Is(err, kerr.UnsupportedVersion) {
		fmt.Fprintln(c.Out, "The target cluster does not support the broker unregistration API.")
		return command.Exit(1)
	}
	if err != nil {
		return err
	}
	done := answer.(*kmsg.UnregisterBrokerResponse)
	if err := admin.AnswerError(done.ErrorCode, done.ErrorMessage); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Broker %d is no longer registered.\n", id)
	return nil
}

func unregisterController(ctx context.Context, c *clusterRun) error {
	id, _ := c.cmd.Flags().GetInt32("id")
	err := ForgetController(ctx, c.Client, id)
	if errors.Is(err, kerr.UnsupportedVersion) {
		fmt.Fprintln(c.Out, "The target cluster does not support the controller unregistration API.")
		return command.Exit(1)
	}
	if err == nil {
		fmt.Fprintf(c.Out, "Controller %d is no longer registered.\n", id)
	}
	return err
}

// ForgetController takes a controller that is no voter out of the metadata.
func ForgetController(ctx context.Context, a *admin.Client, id int32) error {
	req := kmsg.NewPtrUnregisterControllerRequest()
	req.ControllerID = id
	answer, err := a.Ask(ctx, "unregisterController", req)
	if err != nil {
		return err
	}
	r := answer.(*kmsg.UnregisterControllerResponse)
	return admin.AnswerError(r.ErrorCode, r.ErrorMessage)
}

func listEndpoints(ctx context.Context, c *clusterRun) error {
	fenced := admin.WithoutFenced
	if command.Given(c.cmd, "include-fenced-brokers") {
		fenced = admin.WithFenced
	}
	if fenced == admin.WithFenced && c.Controllers {
		return errors.New("--include-fenced-brokers needs --bootstrap-server")
	}
	cluster, err := c.DescribeCluster(ctx, fenced)
	if err != nil {
		return err
	}
	hosts, racks := 0, 0 // the widths of the columns
	for _, n := range cluster.Brokers {
		hosts = max(hosts, len(n.Host))
		if n.Rack != nil {
			racks = max(racks, len(*n.Rack))
		}
	}
	if racks == 0 {
		racks = 10
	}
	row := func(id, host, port, rack, state, kind string) {
		if !c.Controllers {
			state = fmt.Sprintf("%-10s ", state)
		}
		fmt.Fprintf(c.Out, "%-10s %-*s %-10s %-*s %s%-15s\n", id, hosts, host, port, racks, rack, state, kind)
	}
	state, kind := "STATE", "broker"
	if c.Controllers {
		state, kind = "", "controller"
	}
	row("ID", "HOST", "PORT", "RACK", state, "ENDPOINT_TYPE")
	for _, n := range cluster.Brokers {
		if state = "unfenced"; n.IsFenced {
			state = "fenced"
		}
		if c.Controllers {
			state = ""
		}
		row(strconv.Itoa(int(n.NodeID)), n.Host, strconv.Itoa(int(n.Port)), java.OrNull(n.Rack), state, kind)
	}
	return nil
}

func clusterAPIVersions(ctx context.Context, c *clusterRun) error {
	cluster, err := c.DescribeCluster(ctx, admin.WithoutFenced)
	if err != nil {
		return err
	}
	return printVersions(ctx, c.Client, cluster.Brokers)
}

package configs

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/java"
	"github.com/ottla-io/ottla/internal/uuid"
)

// NewClientMetrics makes the command client-metrics, which stands in for kafka-client-metrics.
func NewClientMetrics(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "client-metrics (--list | --describe | --alter | --delete) [flags]",
		Short: "Manage the subscriptions to client metrics",
		Long:  `Show and change subscriptions to metrics of clients (KIP-714), as kafka-client-metrics.sh does.`,
		Example: `  ottla client-metrics --alter --name latency --metrics org.apache.kafka.producer.request.latency --interval 10000
  ottla client-metrics --describe --name latency`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, _ []string) error { return clientMetrics(cmd.Context(), s, cmd) },
	}
	admin.Flags(cmd)
	command.VersionFlag(s, cmd)
	f := cmd.Flags()
	f.Bool("list", false, "list the subscriptions")
	f.Bool("describe", false, "describe subscriptions")
	f.Bool("alter", false, "create or change a subscription")
	f.Bool("delete", false, "delete a subscription")
	f.String("name", "", "the `name` of the subscription")
	f.Bool("generate-name", false, "generate a random name (alter)")
	f.String("interval", "", "the push interval in `ms`; empty restores the default (alter)")
	f.String("match", "", "the clients that push metrics, as `key=pattern,...` (alter)")
	f.String("metrics", "", "the `prefixes` of the metrics' names, separated by commas (alter)")
	command.DeclareFlags(cmd, command.Prints, "list", "describe")
	return command.Declare(cmd, command.Changes)
}

// metricsChanges are the flags of --alter with the settings that they make.
var metricsChanges = [][2]string{{"interval", "interval.ms"}, {"match", "match"}, {"metrics", "metrics"}}

func clientMetrics(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if err := checkMetricsFlags(s, cmd); err != nil {
		return err
	}
	a, err := admin.Dial(ctx, s, cmd)
	if err != nil {
		return err
	}
	defer a.Close()
	t := &configs{Client: a, cmd: cmd, types: []string{entityClientMetrics}}
	name := command.Text(cmd, "name")
	switch {
	case command.Given(cmd, "alter"):
		err = t.alterMetrics(ctx, name)
	case command.Given(cmd, "delete"):
		err = t.deleteMetrics(ctx, name)
	case command.Given(cmd, "describe"):
		err = t.describeMetrics(ctx, name)
	default:
		var names []string
		if names, err = t.configResources(ctx, entityClientMetrics); err == nil {
			fmt.Fprintln(s.Out, strings.Join(names, "\n"))
		}
	}
	if err != nil {
		return admin.Fail(s, "Error while executing client metrics command : ", err)
	}
	return nil
}

func checkMetricsFlags(s *command.Streams, cmd *cobra.Command) error {
	if len(command.GivenOf(cmd, "alter", "delete", "describe", "list")) != 1 {
		return command.Usage("choose one action: --list, --describe, --alter or --delete")
	}
	if _, ok := admin.Bootstrap(s, cmd); !ok {
		return errors.New("--bootstrap-server is required")
	}
	err := command.Exclude(cmd, [][]string{
		{"delete", "generate-name", "interval", "match", "metrics"},
		{"describe", "generate-name", "interval", "match", "metrics"},
		{"list", "name", "generate-name", "interval", "match", "metrics"},
	})
	if err != nil {
		return err
	}
	interval := command.Text(cmd, "interval")
	_, err = strconv.ParseInt(interval, 10, 32)
	switch {
	case command.Given(cmd, "alter") && command.Given(cmd, "name") == command.Given(cmd, "generate-name"):
		return errors.New("--alter needs either --name or --generate-name")
	case interval != "" && err != nil:
		return errors.New("--interval is invalid; use milliseconds, or an empty value for the default")
	case command.Given(cmd, "delete") && !command.Given(cmd, "name"):
		return errors.New("--delete needs --name")
	}
	return nil
}

func (t *configs) alterMetrics(ctx context.Context, name string) error {
	if command.Given(t.cmd, "generate-name") {
		name = uuid.Draw(func(b []byte) { _, _ = rand.Read(b) }).String()
	}
	var changes []admin.ConfigChange
	for _, change := range metricsChanges {
		if !command.Given(t.cmd, change[0]) {
			continue
		}
		c := admin.ConfigChange{Name: change[1], Value: new(command.Text(t.cmd, change[0]))}
		if *c.Value == "" {
			c.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		changes = append(changes, c)
	}
	if err := t.alterOne(ctx, entityClientMetrics, name, changes); err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "Altered client metrics config for %s.\n", name)
	return nil
}

func (t *configs) alterOne(ctx context.Context, kind, name string, changes []admin.ConfigChange) error {
	return t.AlterConfigs(ctx, resourceTypes[kind].code, map[string][]admin.ConfigChange{name: changes})[name].Err
}

func (t *configs) deleteMetrics(ctx context.Context, name string) error {
	old, err := t.settings(ctx, entityClientMetrics, name)
	if err != nil {
		return err
	}
	var changes []admin.ConfigChange
	for _, setting := range old {
		changes = append(changes, admin.ConfigChange{Name: setting.Name, Op: kmsg.IncrementalAlterConfigOpDelete})
	}
	if err := t.alterOne(ctx, entityClientMetrics, name, changes); err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "Deleted client metrics config for %s.\n", name)
	return nil
}

func (t *configs) describeMetrics(ctx context.Context, name string) error {
	names, err := t.configResources(ctx, entityClientMetrics)
	if err != nil {
		return err
	}
	if command.Given(t.cmd, "name") {
		if !slices.Contains(names, name) {
			fmt.Fprintf(t.Out, "The client metric resource %s doesn't exist and doesn't have dynamic config.\n", name)
			return nil
		}
		names = []string{name}
	}
	described := t.describeSettings(ctx, entityClientMetrics, names, true /* withDefaults */)
	for _, name := range names {
		settings, err := described.Get(name)
		if err != nil {
			continue
		}
		fmt.Fprintf(t.Out, "Client metrics configs for %s are:\n", name)
		java.Order(settings, func(c kmsg.DescribeConfigsResponseResourceConfig) string { return c.Name })
		for _, c := range settings {
			fmt.Fprintf(t.Out, "  %s=%s\n", c.Name, java.OrNull(c.Value))
		}
	}
	return described.Err("subscription")
}

package serve

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/metadata/acl"
)

// fixtureStartTimeout ends a start that cannot succeed, because nobody watches a fixture's log.
const fixtureStartTimeout = time.Minute

func isFixture(cmd *cobra.Command) bool { return command.Given(cmd, "fixture") }

// applyFixtureDefaults gives a cluster the defaults of ottlatest, where no flag says otherwise.
func applyFixtureDefaults(cmd *cobra.Command, o *cluster.Options) {
	f := cmd.Flags()
	if !f.Changed("port") {
		o.Port = 0
	}
	if !f.Changed("brokers") {
		o.Brokers = 1
	}
	if !f.Changed("controllers") {
		o.Controllers = 0
		if o.Brokers > 1 {
			o.Controllers = 1 // so that a test can kill any broker
		}
	}
	if o.Dir == "" { // stored groups and transactions depend on their topics' partition counts
		o.Settings = cluster.TestSettings()
	}
}

// initialTopic is a value of --topic. A count of -1 stands for the cluster's default.
type initialTopic struct {
	name       string
	partitions int32
	replicas   int16
}

func parseTopics(values []string) (topics []initialTopic, err error) {
	for _, value := range values {
		fields, counts := strings.Split(value, ":"), [2]int64{-1, -1}
		valid := fields[0] != "" && len(fields) <= 3
		for i := 1; valid && i < len(fields); i++ {
			counts[i-1], err = strconv.ParseInt(fields[i], 10, 64>>i) // 32 bits, then 16
			valid = err == nil && counts[i-1] > 0
		}
		if !valid {
			return nil, command.Usagef("--topic %s: use NAME, NAME:PARTITIONS or NAME:PARTITIONS:REPLICAS, with positive numbers", value)
		}
		if slices.ContainsFunc(topics, func(t initialTopic) bool { return t.name == fields[0] }) {
			return nil, command.Usagef("--topic %s is given twice", fields[0])
		}
		topics = append(topics, initialTopic{fields[0], int32(counts[0]), int16(counts[1])})
	}
	return topics, nil
}

// prepareCluster creates the ACLs, and the topics that do not exist yet.
func prepareCluster(ctx context.Context, c *cluster.Cluster, topics []initialTopic, acls []acl.Binding) error {
	setup := c.NewSetup()
	defer setup.Close()
	for _, t := range topics {
		existed, err := setup.CreateTopic(ctx, t.name, t.partitions, t.replicas)
		if err != nil {
			return fmt.Errorf("--topic %s: %w", t.name, err)
		}
		if existed {
			t.warnIfDifferent(c.Nodes[0])
		}
	}
	return createACLs(ctx, setup, acls)
}

// warnIfDifferent compares the flag with the topic that an earlier run has created.
func (t initialTopic) warnIfDifferent(n *cluster.Node) {
	stored := n.Image().Topics.ByName(t.name)
	if stored == nil {
		return
	}
	partitions, replicas := len(stored.Partitions), len(stored.Partitions[0].Replicas)
	if t.partitions > 0 && int(t.partitions) != partitions || t.replicas > 0 && int(t.replicas) != replicas {
		n.Inspector().Node().Env().Logger().Warn("An existing topic differs from --topic and stays as it is; change it with ottla topics",
			"topic", t.name, "partitions", partitions, "replicas", replicas)
	}
}

// untilParentExits returns a context that ends when the process gets another parent. It polls,
// because Linux's parent-death signal also fires when only the starting thread ends.
func untilParentExits(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	parent := os.Getppid()
	go func() {
		defer cancel()
		for os.Getppid() == parent {
			if admin.Sleep(ctx, 100*time.Millisecond) != nil {
				return
			}
		}
	}()
	return ctx, cancel
}

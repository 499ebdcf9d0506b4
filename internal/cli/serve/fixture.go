package serve

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cluster"
)

// fixtureStartTimeout ends a start that cannot succeed, because nobody watches a fixture's log.
const fixtureStartTimeout = time.Minute

func isFixture(cmd *cobra.Command) bool {
	fixture, _ := cmd.Flags().GetBool("fixture")
	return fixture
}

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

// createTopics creates the topics that do not exist yet, and waits until every broker knows the
// leaders of all of them.
func createTopics(ctx context.Context, s *command.Streams, c *cluster.Cluster, topics []initialTopic) (err error) {
	if len(topics) == 0 {
		return nil
	}
	var properties map[string]string
	if path := c.ClientFile(); path != "" {
		if properties, err = admin.ReadProperties(path); err != nil {
			return err
		}
	}
	client, err := admin.New(s, c.BootstrapServers(), properties)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, t := range topics {
		result, err := client.Kadm().CreateTopic(ctx, t.partitions, t.replicas, nil, t.name)
		switch {
		case err == nil:
		case errors.Is(err, kerr.TopicAlreadyExists):
			t.warnIfDifferent(c.Nodes[0])
		case result.ErrMessage != "":
			return fmt.Errorf("--topic %s: %s", t.name, result.ErrMessage)
		default:
			return fmt.Errorf("--topic %s: %w", t.name, err)
		}
	}
	for _, n := range c.Nodes {
		for n.Addr != "" && !knowsLeaders(ctx, client, n.ID, topics) {
			select {
			case <-ctx.Done():
				return fmt.Errorf("wait for broker %d to learn the leaders of the topics: %w", n.ID, ctx.Err())
			case <-time.After(5 * time.Millisecond):
			}
		}
	}
	return nil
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

func knowsLeaders(ctx context.Context, client *admin.Client, brokerID int32, topics []initialTopic) bool {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	for _, t := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &t.name})
	}
	resp, err := req.RequestWith(ctx, client.Routed().Broker(int(brokerID)))
	leaderless := func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 }
	return err == nil && !slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return t.ErrorCode != 0 || slices.ContainsFunc(t.Partitions, leaderless)
	})
}

// printAddresses writes the line of --json.
func printAddresses(w io.Writer, c *cluster.Cluster, consoleURL string) error {
	type node struct {
		ID         int32  `json:"id"`
		Broker     string `json:"broker,omitempty"`
		Controller string `json:"controller,omitempty"`
		HTTP       string `json:"http,omitempty"`
	}
	var nodes []node
	for _, n := range c.Nodes {
		nodes = append(nodes, node{n.ID, n.Addr, n.ControllerAddr, n.HTTP()})
	}
	return json.NewEncoder(w).Encode(struct {
		BootstrapServers string `json:"bootstrapServers"`
		Nodes            []node `json:"nodes"`
		Dir              string `json:"dir"`
		Console          string `json:"console,omitempty"`
		ClientConfig     string `json:"clientConfig,omitempty"`
		Remote           string `json:"remoteBootstrapServers,omitempty"`
	}{c.BootstrapServers(), nodes, c.Dir(), consoleURL, c.ClientFile(), c.RemoteBootstrapServers()})
}

// untilParentExits returns a context that ends when the process gets another parent. It polls,
// because Linux's parent-death signal also fires when only the starting thread ends.
func untilParentExits(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	parent := os.Getppid()
	go func() {
		defer cancel()
		for os.Getppid() == parent {
			select {
			case <-ctx.Done():
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	}()
	return ctx, cancel
}

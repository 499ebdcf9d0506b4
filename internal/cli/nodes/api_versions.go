package nodes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/java"
	"github.com/ottla-io/ottla/internal/protocol"
)

// NewBrokerAPIVersions makes the command broker-api-versions, which stands in for kafka-broker-api-versions.
func NewBrokerAPIVersions(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "broker-api-versions",
		Short: "Show the API versions that each broker supports",
		Long: `Show the API versions that each broker supports, and the version that a Kafka 4.4 client would use, as
kafka-broker-api-versions.sh does.`,
		Example:     `  ottla broker-api-versions --bootstrap-server localhost:9092`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, args []string) error { return brokerAPIVersions(cmd.Context(), s, cmd) },
	}
	admin.Flags(cmd)
	command.VersionFlag(s, cmd)
	return command.Declare(cmd, command.Prints)
}

func brokerAPIVersions(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if err := admin.RequireBootstrap(s, cmd); err != nil {
		return err
	}
	a, err := admin.Dial(ctx, s, cmd)
	if err != nil {
		return err
	}
	defer a.Close()
	a.Hurry = a.ShortWait()
	metadata, err := a.Metadata(ctx, "metadata", []string{})
	if admin.Rejected(err) || admin.CauseOf(err) == admin.NotServed || errors.Is(err, admin.ErrTwoClusters) {
		return err
	} else if err != nil {
		return fmt.Errorf("cannot fetch metadata from %s; check --bootstrap-server", strings.Join(a.Seeds, ", "))
	}
	var brokers []kmsg.DescribeClusterResponseBroker
	for _, b := range metadata.Brokers {
		brokers = append(brokers, kmsg.DescribeClusterResponseBroker{NodeID: b.NodeID, Host: b.Host, Port: b.Port, Rack: b.Rack})
	}
	slices.SortFunc(brokers, func(x, y kmsg.DescribeClusterResponseBroker) int { return int(x.NodeID) - int(y.NodeID) })
	a.LeaveOutFenced(ctx)
	return printVersions(ctx, a, brokers)
}

// printVersions asks all nodes at the same time, and each only once.
func printVersions(ctx context.Context, seed *admin.Client, nodes []kmsg.DescribeClusterResponseBroker) error {
	reports := make([]string, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() { reports[i] = reportOn(ctx, seed, n) })
	}
	asking.Wait()
	_, err := fmt.Fprint(seed.Out, strings.Join(reports, ""))
	return err
}

// reportOn lists a node's versions, or says why it cannot be asked. Under Kafka's script name that is no
// failure, because the tool often serves as the health check of the bootstrap broker alone.
func reportOn(ctx context.Context, seed *admin.Client, n kmsg.DescribeClusterResponseBroker) string {
	node := fmt.Sprintf("%s:%d (id: %d rack: %s isFenced: %t)", n.Host, n.Port, n.NodeID, java.OrNull(n.Rack), n.IsFenced)
	keys, err := apiVersionsOf(ctx, seed, admin.AddressOf(n))
	if err != nil {
		seed.MarkIncomplete()
		return fmt.Sprintf("%s -> ERROR: %s\n", node, strings.TrimPrefix(err.Error(), admin.AddressOf(n)+": "))
	}
	return fmt.Sprintf("%s -> (\n\t%s\n)\n", node, strings.Join(apiVersionLines(keys), ",\n\t"))
}

func apiVersionsOf(ctx context.Context, seed *admin.Client, address string) ([]kmsg.ApiVersionsResponseApiKey, error) {
	versions, err := admin.NewAPIVersionsRequest().RequestWith(ctx, seed.At(address, seed.ShortWait()))
	if err != nil {
		return nil, err
	}
	return versions.ApiKeys, admin.AnswerError(versions.ErrorCode, nil)
}

// apiVersionLines are the lines of one broker, by key: what it has, and what a client of Kafka 4.4 knows and it
// does not have.
func apiVersionLines(keys []kmsg.ApiVersionsResponseApiKey) []string {
	lines := map[int16]string{}
	for _, k := range keys {
		span := strconv.Itoa(int(k.MinVersion))
		if k.MaxVersion != k.MinVersion {
			span += " to " + strconv.Itoa(int(k.MaxVersion))
		}
		api := protocol.Lookup(k.ApiKey)
		if api == nil {
			lines[k.ApiKey] = fmt.Sprintf("UNKNOWN(%d): %s", k.ApiKey, span)
			continue
		}
		usable := fmt.Sprintf("[usable: %d]", min(api.Max, k.MaxVersion))
		switch {
		case api.Max < k.MinVersion:
			usable = "[unusable: node too new]"
		case k.MaxVersion < api.Min:
			usable = "[unusable: node too old]"
		}
		lines[k.ApiKey] = fmt.Sprintf("%s(%d): %s %s", api.Name, k.ApiKey, span, usable)
	}
	for _, api := range protocol.APIs {
		if lines[api.Key] == "" && api.On&protocol.OnBroker != 0 {
			lines[api.Key] = fmt.Sprintf("%s(%d): UNSUPPORTED", api.Name, api.Key)
		}
	}
	var out []string
	for _, k := range slices.Sorted(maps.Keys(lines)) {
		out = append(out, lines[k])
	}
	return out
}

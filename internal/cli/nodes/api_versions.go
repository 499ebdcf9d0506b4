package nodes

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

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
	return cmd
}

// versionsTimeout is how long this tool waits for an answer; others have more patience, default.api.timeout.ms.
const versionsTimeout = 5 * time.Second

func brokerAPIVersions(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if err := admin.RequireBootstrap(s, cmd); err != nil {
		return err
	}
	a, err := admin.Dial(ctx, s, cmd)
	if err != nil {
		return err
	}
	defer a.Close()
	a.Timeout = min(a.Timeout, versionsTimeout)
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	answer, err := a.Ask(ctx, "metadata", req)
	if admin.Rejected(err) {
		return err
	} else if err != nil {
		return fmt.Errorf("cannot fetch metadata from %s; check --bootstrap-server", strings.Join(a.Seeds, ", "))
	}
	brokers := answer.(*kmsg.MetadataResponse).Brokers
	slices.SortFunc(brokers, func(x, y kmsg.MetadataResponseBroker) int { return int(x.NodeID) - int(y.NodeID) })
	for _, b := range brokers {
		node := fmt.Sprintf("%s:%d (id: %d rack: %s isFenced: false)", b.Host, b.Port, b.NodeID, java.OrNull(b.Rack))
		keys, err := apiVersionsOf(ctx, s, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), a.Props)
		if err != nil {
			fmt.Fprintf(s.Out, "%s -> ERROR: %v\n", node, err)
			continue
		}
		fmt.Fprintf(s.Out, "%s -> (\n\t%s\n)\n", node, strings.Join(apiVersionLines(keys), ",\n\t"))
	}
	return nil
}

func apiVersionsOf(ctx context.Context, s *command.Streams, address string, props map[string]string) ([]kmsg.ApiVersionsResponseApiKey, error) {
	a, err := admin.New(s, address, props)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "ottla", command.OttlaVersion()
	answer, err := a.Ask(ctx, "apiVersions", req)
	if err != nil {
		return nil, err
	}
	versions := answer.(*kmsg.ApiVersionsResponse)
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
	ordered := make([]int16, 0, len(lines))
	for k := range lines {
		ordered = append(ordered, k)
	}
	slices.Sort(ordered)
	var out []string
	for _, k := range ordered {
		out = append(out, lines[k])
	}
	return out
}

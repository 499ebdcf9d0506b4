package admin

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
)

// DefaultBootstrap is where tools look for a cluster when nobody says where it is.
const DefaultBootstrap = "localhost:9092"

// quiet is how long a tool retries before it prints that it is retrying. A node may take that long to start.
const quiet = time.Second

// Flags adds --bootstrap-server and --command-config to a tool.
func Flags(cmd *cobra.Command) {
	cmd.Flags().StringP("bootstrap-server", "b", "", "a broker of the cluster, as `host:port[,host:port]`"+
		" (default "+DefaultBootstrap+"; required when called as Kafka's script)")
	cmd.Flags().String("command-config", "", "a properties `file` with client settings")
}

// Bootstrap returns the value of --bootstrap-server, or DefaultBootstrap without that flag. Under the name of Kafka's
// script the flag has no default, so ok is then false.
func Bootstrap(s *command.Streams, cmd *cobra.Command) (value string, ok bool) {
	if value = command.Text(cmd, "bootstrap-server"); value != "" {
		return value, true
	}
	if s.AsKafka {
		return "", false
	}
	return DefaultBootstrap, true
}

// RequireBootstrap fails if the tool runs under Kafka's script name without --bootstrap-server.
func RequireBootstrap(s *command.Streams, cmd *cobra.Command) error {
	if _, ok := Bootstrap(s, cmd); !ok {
		return command.Require(cmd, "bootstrap-server")
	}
	return nil
}

// Unaddressed reports whether the tool runs under Kafka's script name with neither --bootstrap-server nor --bootstrap-controller.
func Unaddressed(s *command.Streams, cmd *cobra.Command) bool {
	return s.AsKafka && len(command.GivenOf(cmd, "bootstrap-server", "bootstrap-controller")) == 0
}

// ParseBootstrap checks host:port[,host:port…]; an IPv6 address stands in brackets. An empty host is localhost.
func ParseBootstrap(list string) ([]string, error) {
	var seeds []string
	for _, item := range strings.Split(list, ",") {
		item = strings.TrimSpace(item)
		if item == "" {
			continue
		}
		// A listener's name may stand in front: PLAINTEXT://host:port.
		address := item
		if _, rest, ok := strings.Cut(item, "://"); ok {
			address = rest
		}
		host, port, err := net.SplitHostPort(address)
		if n, perr := strconv.ParseUint(port, 10, 16); err != nil || perr != nil || n == 0 {
			return nil, fmt.Errorf("bootstrap address %q is invalid; write host:port", item)
		}
		seeds = append(seeds, net.JoinHostPort(cmp.Or(host, "localhost"), port))
	}
	if len(seeds) == 0 {
		return nil, errors.New("no bootstrap address resolves; check the host names")
	}
	return seeds, nil
}

// ReadProperties reads a properties file and resolves its placeholders. For an empty name it returns no properties.
func ReadProperties(file string) (map[string]string, error) { return readProperties(file, true) }

// ReadUnresolved is ReadProperties for settings that go to a node, which resolves their placeholders.
func ReadUnresolved(file string) (map[string]string, error) { return readProperties(file, false) }

func readProperties(file string, resolve bool) (map[string]string, error) {
	if file == "" {
		return map[string]string{}, nil
	}
	data, err := ReadFileOrPipe(file)
	if err != nil {
		return nil, err
	}
	entries, problems := config.ParseProperties(file, data)
	problems = append(problems, misplacedSecrets(entries)...)
	if resolve && len(problems) == 0 {
		entries, problems = config.Resolve(entries)
	}
	if len(problems) > 0 {
		return nil, errors.Join(problems...)
	}
	props := make(map[string]string, len(entries))
	for _, e := range entries {
		props[e.Key] = e.Value
	}
	return props, nil
}

// RenamedConfig returns the file of --command-config, or that of the deprecated flag named old. For that flag it
// prints the same notice as Kafka's tools.
func RenamedConfig(s *command.Streams, cmd *cobra.Command, old string) string {
	file := command.Text(cmd, old)
	if file == "" {
		return command.Text(cmd, "command-config")
	}
	fmt.Fprintf(s.Out, "Option --%s has been deprecated and will be removed in a future version. Use --command-config instead.\n", old)
	return file
}

// Options translates the properties of an admin client into franz-go's options.
func Options(seeds []string, props map[string]string) ([]kgo.Opt, error) {
	return NewSettings(AdminClient, props, nil).Options(seeds)
}

// Patience returns default.api.timeout.ms from an admin client's properties, or its default.
func Patience(props map[string]string) time.Duration {
	return NewSettings(AdminClient, props, nil).Millis("default.api.timeout.ms")
}

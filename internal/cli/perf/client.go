package perf

import (
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

const mebibyte = 1 << 20

// settings are a tool's flags and client properties.
type settings struct {
	*admin.Settings
	cmd *cobra.Command
}

// readSettings merges the properties file and key=value pairs; the pairs win.
func readSettings(cmd *cobra.Command, role admin.Role, oldFileFlag string, pairs []string) (*settings, error) {
	if command.Given(cmd, oldFileFlag) && command.Given(cmd, "command-config") {
		return nil, command.Usagef("--%s cannot be combined with --command-config", oldFileFlag)
	}
	fileFlag := "command-config"
	if command.Given(cmd, oldFileFlag) {
		fileFlag = oldFileFlag
	}
	props, err := admin.ReadFlagFile(cmd, fileFlag)
	if err != nil {
		return nil, err
	}
	for i, pair := range pairs {
		if !strings.Contains(pair, "=") {
			return nil, command.Usagef("property %d on the command line is malformed; write key=value", i+1)
		}
	}
	single, err := command.KeyValues(cmd, pairs)
	if err != nil {
		return nil, err
	}
	return &settings{admin.NewSettings(role, props, single), cmd}, nil
}

// flag is the value of an int64 flag.
func (s *settings) flag(name string) int64 {
	n, _ := s.cmd.Flags().GetInt64(name)
	return n
}

func (s *settings) requirePositive(flags ...string) error {
	for _, name := range flags {
		if command.Given(s.cmd, name) && s.flag(name) <= 0 {
			return command.Usagef("--%s must be 1 or more", name)
		}
	}
	return nil
}

// connect makes the client, and warns of the properties that have no effect.
func (s *settings) connect(streams *command.Streams, clientID string, opts ...kgo.Opt) (*kgo.Client, error) {
	s.SetDefault("client.id", clientID)
	s.SetDefault("bootstrap.servers", admin.DefaultBootstrap)
	if command.Given(s.cmd, "bootstrap-server") {
		s.Set("bootstrap.servers", command.Text(s.cmd, "bootstrap-server"))
	}
	seeds, err := admin.ParseBootstrap(s.String("bootstrap.servers"))
	if err != nil { // which quotes the value
		return nil, command.Usage("--bootstrap-server or bootstrap.servers is invalid; write host:port")
	}
	common, err := s.Options(seeds)
	if err != nil {
		return nil, err
	}
	s.WarnIgnored(streams.Err)
	reach, err := s.Reach(s.cmd.Context(), streams)
	if err != nil {
		return nil, err
	}
	return kgo.NewClient(slices.Concat(common, opts, reach)...)
}

// clientMetrics counts a client's traffic for --print-metrics.
type clientMetrics struct{ connections, requests, in, out atomic.Int64 }

func (m *clientMetrics) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		m.connections.Add(1)
	}
}

func (m *clientMetrics) OnBrokerE2E(_ kgo.BrokerMetadata, _ int16, e kgo.BrokerE2E) {
	m.requests.Add(1)
	m.in.Add(int64(e.BytesRead))
	m.out.Add(int64(e.BytesWritten))
}

func (m *clientMetrics) print(w io.Writer, group string, s *settings) {
	if !command.Given(s.cmd, "print-metrics") {
		return
	}
	counters := map[string]*atomic.Int64{"connection-creation-total": &m.connections, "incoming-byte-total": &m.in, "outgoing-byte-total": &m.out, "request-total": &m.requests}
	fmt.Fprintf(w, "\n%-80s   Value\n", "Metric Name")
	for _, name := range slices.Sorted(maps.Keys(counters)) {
		fmt.Fprintf(w, "%-80s : %.3f\n", fmt.Sprintf("%s:%s:{client-id=%s}", group, name, s.String("client.id")), float64(counters[name].Load()))
	}
}

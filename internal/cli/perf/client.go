package perf

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

const mebibyte = 1 << 20

// settings are a tool's flags and client properties. Reading a property marks it as used, and a bad
// value is reported by connect.
type settings struct {
	cmd   *cobra.Command
	props map[string]string
	used  []string
	err   error
}

// readSettings merges the properties file and key=value pairs; the pairs win.
func readSettings(cmd *cobra.Command, oldFileFlag string, pairs []string) (*settings, error) {
	if command.Given(cmd, oldFileFlag) && command.Given(cmd, "command-config") {
		return nil, command.Usagef("--%s cannot be combined with --command-config", oldFileFlag)
	}
	props, err := admin.ReadProperties(command.Text(cmd, oldFileFlag) + command.Text(cmd, "command-config"))
	if err != nil {
		return nil, err
	}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, command.Usagef("property %q is malformed; write key=value", pair)
		}
		props[key] = value
	}
	return &settings{cmd: cmd, props: props}, nil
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

func (s *settings) text(key, fallback string) string {
	s.used = append(s.used, key)
	if value, ok := s.props[key]; ok {
		return strings.TrimSpace(value)
	}
	return fallback
}

func (s *settings) number(key string, fallback int64) int32 {
	text := s.text(key, strconv.FormatInt(fallback, 10))
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 0 {
		s.invalid(key, text)
	}
	return int32(n)
}

func (s *settings) millis(key string, fallback int64) time.Duration {
	return time.Duration(s.number(key, fallback)) * time.Millisecond
}

func (s *settings) invalid(key, value string) {
	s.err = errors.Join(s.err, fmt.Errorf("%s: value '%s' is invalid", key, value))
}

func choice[T any](s *settings, key, fallback string, choices map[string]T) T {
	text := s.text(key, fallback)
	value, ok := choices[strings.ToLower(text)]
	if !ok {
		s.invalid(key, text)
	}
	return value
}

// connect makes the client, and warns of the properties that nothing has read.
func (s *settings) connect(streams *command.Streams, clientID string, opts ...kgo.Opt) (*kgo.Client, error) {
	bootstrap := s.text("bootstrap.servers", admin.DefaultBootstrap)
	if command.Given(s.cmd, "bootstrap-server") {
		bootstrap = command.Text(s.cmd, "bootstrap-server")
	}
	seeds, err := admin.ParseBootstrap(bootstrap)
	if err = errors.Join(s.err, err); err != nil {
		return nil, err
	}
	s.props["client.id"] = s.text("client.id", clientID)
	common, err := admin.Options(seeds, s.props)
	if err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(s.props)) {
		area, _, _ := strings.Cut(key, ".")
		if !slices.Contains(s.used, key) && !slices.Contains([]string{"security", "ssl", "sasl"}, area) {
			fmt.Fprintf(streams.Err, "Warning: the property %s has no effect in this tool.\n", key)
		}
	}
	client, err := kgo.NewClient(append(slices.Concat(common, opts), kgo.AllowAutoTopicCreation(), admin.ReadOldLZ4(), kgo.WithHooks(admin.NewOutage(streams.Err)))...)
	if err != nil {
		return nil, err
	}
	if err := admin.CheckLogin(s.cmd.Context(), client, s.props); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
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
		fmt.Fprintf(w, "%-80s : %.3f\n", fmt.Sprintf("%s:%s:{client-id=%s}", group, name, s.props["client.id"]), float64(counters[name].Load()))
	}
}

package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
)

// DefaultBootstrap is where tools look for a cluster when nobody says where it is.
const DefaultBootstrap = "localhost:9092"

// quiet is how long a tool with time enough tries before it says so: a node may take as long to start.
const quiet = time.Second

// Flags adds --bootstrap-server and --command-config to a tool.
func Flags(cmd *cobra.Command) {
	cmd.Flags().String("bootstrap-server", "", "a broker of the cluster, as `host:port[,host:port]`"+
		" (default "+DefaultBootstrap+"; required when called as Kafka's script)")
	cmd.Flags().String("command-config", "", "a properties `file` with client settings")
}

// Bootstrap is the value of --bootstrap-server; ok is false when Kafka's tool would miss it.
func Bootstrap(s *command.Streams, cmd *cobra.Command) (value string, ok bool) {
	if value = command.Text(cmd, "bootstrap-server"); value != "" {
		return value, true
	}
	if s.AsKafka {
		return "", false
	}
	return DefaultBootstrap, true
}

// RequireBootstrap is the error for a --bootstrap-server that Kafka's tool would miss.
func RequireBootstrap(s *command.Streams, cmd *cobra.Command) error {
	if _, ok := Bootstrap(s, cmd); !ok {
		return command.Require(cmd, "bootstrap-server")
	}
	return nil
}

// Unaddressed says that Kafka's tool would miss --bootstrap-server or --bootstrap-controller.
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

// ReadProperties reads the properties file that a flag names; there are none where it names no file.
func ReadProperties(file string) (map[string]string, error) { return readProperties(file, true) }

// ReadUnresolved is ReadProperties for settings that go to a node, which resolves their placeholders.
func ReadUnresolved(file string) (map[string]string, error) { return readProperties(file, false) }

func readProperties(file string, resolve bool) (map[string]string, error) {
	if file == "" {
		return map[string]string{}, nil
	}
	data, err := readFileOrPipe(file)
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

// RenamedConfig is the file of --command-config, or of the flag that it replaces: old is about to go, as Kafka's tools say.
func RenamedConfig(s *command.Streams, cmd *cobra.Command, old string) string {
	file := command.Text(cmd, old)
	if file == "" {
		return command.Text(cmd, "command-config")
	}
	fmt.Fprintf(s.Out, "Option --%s has been deprecated and will be removed in a future version. Use --command-config instead.\n", old)
	return file
}

// Options are the options of an admin client, from its properties.
func Options(seeds []string, props map[string]string) ([]kgo.Opt, error) {
	return NewSettings(AdminClient, props, nil).Options(seeds)
}

// Patience is default.api.timeout.ms.
func Patience(props map[string]string) time.Duration {
	return NewSettings(AdminClient, props, nil).Millis("default.api.timeout.ms")
}

// Client asks the brokers it was given, one after the other, until one answers. It needs no metadata of its own:
// KRaft brokers pass what the controller has to decide on to the controller, so a question costs one round trip.
type Client struct {
	*command.Streams // of the tool: while nobody answers, Err is told so
	Seeds            []string
	Props            map[string]string // of --command-config
	Timeout          time.Duration     // of one question
	Controllers      bool              // those asked are controllers

	kgo    *kgo.Client
	writes *writes
	opts   []kgo.Opt
	told   bool              // that the cluster is out of reach
	nodes  map[int32]*Client // that were asked by their id
}

// New makes a client for a list of brokers. Nothing is sent yet.
func New(s *command.Streams, bootstrap string, props map[string]string) (*Client, error) {
	seeds, err := ParseBootstrap(bootstrap)
	if err != nil {
		return nil, err
	}
	opts, err := Options(seeds, props)
	if err != nil {
		return nil, err
	}
	w := new(writes)
	client, err := kgo.NewClient(append(slices.Clip(opts), kgo.WithHooks(w))...)
	if err != nil {
		return nil, err
	}
	return &Client{Streams: s, kgo: client, writes: w, opts: opts, Seeds: seeds, Props: props, Timeout: Patience(props)}, nil
}

// Kadm is a client of the same brokers with whole questions about groups. It is closed with a.
func (a *Client) Kadm() *kadm.Client { return kadm.NewClient(a.kgo) }

// Close ends its connections.
func (a *Client) Close() {
	for _, node := range a.nodes {
		node.Close()
	}
	a.kgo.Close()
}

// errTimedOut reports that no node was reachable.
type errTimedOut struct{ call string }

func (e errTimedOut) Error() string {
	return e.call + " timed out because no node was reachable; check the bootstrap address and the security settings"
}

// errNoResponse reports that a node has received a request, and has not responded in time.
type errNoResponse struct {
	call, address string
	timeout       time.Duration
}

func (e errNoResponse) Error() string {
	return fmt.Sprintf("%s got no response from %s within %v, and may still take effect; run ottla explain problems", e.call, e.address, e.timeout)
}

// writes counts, by API key, the requests that a client has written to a connection.
type writes [kmsg.MaxKey + 1]atomic.Int64

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (w *writes) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if err == nil && int(key) < len(w) {
		w[key].Add(1)
	}
}

func (w *writes) of(key int16) int64 {
	if int(key) >= len(w) { // one of Ottla's private APIs
		return 0
	}
	return w[key].Load()
}

// Ask sends a request to the first broker that can be reached, and tries again for as long as the tool is
// patient: a script may start a broker and its first tool at the same time. A request that only the
// controller serves goes on to the controller.
func (a *Client) Ask(ctx context.Context, call string, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	resp, err := a.askSeeds(ctx, call, req)
	if err != nil {
		return nil, err
	}
	return a.followController(ctx, call, req, resp)
}

// AskOnce sends a request to the first seed, and does not try again.
func (a *Client) AskOnce(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	resp, err := a.kgo.SeedBrokers()[0].Request(ctx, req)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("no response within %v", a.Timeout)
	}
	return resp, err
}

func (a *Client) askSeeds(ctx context.Context, call string, req kmsg.Request) (kmsg.Response, error) {
	began := time.Now()
	for tries := 0; ; tries++ {
		for i, broker := range a.kgo.SeedBrokers() {
			written := a.writes.of(req.Key())
			resp, err := broker.Request(ctx, req)
			switch {
			case err == nil:
				return resp, nil
			case ctx.Err() != nil && a.writes.of(req.Key()) > written && req.Key() != kmsg.ApiVersions.Int16():
				return nil, errNoResponse{call, a.Seeds[i], a.Timeout}
			case ctx.Err() != nil:
				return nil, errTimedOut{call}
			case errors.Is(err, kerr.IllegalSaslState):
				return nil, fmt.Errorf("%w The listener at %s takes no SASL login; check security.protocol in the client's properties", err, a.Seeds[i])
			case Rejected(err):
				return nil, err
			case strings.Contains(err.Error(), "too long to encode"): // franz-go does not export that error
				return nil, err
			case errors.Is(err, kerr.UnsupportedVersion) || unsupported(err):
				return nil, kerr.UnsupportedVersion
			case a.lacksAPI(ctx, i, req.Key()):
				return nil, errNotServed{strings.Join(a.Seeds, ","), kmsg.NameForKey(req.Key())}
			}
			if !a.told && time.Since(began) > min(quiet, a.Timeout/20) {
				a.told = true
				fmt.Fprintf(a.Err, "%s: %v; trying for %v\n", strings.Join(a.Seeds, ","), err, a.Timeout)
			}
		}
		select {
		case <-ctx.Done():
			return nil, errTimedOut{call}
		case <-time.After(min(20*time.Millisecond<<min(tries, 6), time.Second)):
		}
	}
}

// lacksAPI reports whether a seed that failed a request is known not to serve its API, as a controller
// does not serve Metadata. The probe has a connection of its own, because the failed request's may
// still be closing. Ask repeats it after every failure, so a probe that fails decides nothing.
func (a *Client) lacksAPI(ctx context.Context, seed int, key int16) bool {
	probe, err := kgo.NewClient(append(slices.Clip(a.opts), kgo.SeedBrokers(a.Seeds[seed]))...)
	if err != nil {
		return false
	}
	defer probe.Close()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "ottla", command.OttlaVersion()
	resp, err := req.RequestWith(ctx, probe.SeedBrokers()[0])
	return err == nil && resp.ErrorCode == 0 &&
		!slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key })
}

// errNotServed is that a node serves no requests of a kind.
type errNotServed struct{ address, request string }

func (e errNotServed) Error() string {
	return fmt.Sprintf("%s does not serve %s requests, so it is probably a controller; "+
		"give a broker's address, or use --bootstrap-controller if the tool has it", e.address, e.request)
}

func (e errNotServed) Is(err error) bool { return err == kerr.UnsupportedVersion }

// unsupported says whether the broker does not know the request at all.
func unsupported(err error) bool {
	return strings.Contains(err.Error(), "broker is too old")
}

// AnswerError is the error of an answer with the message that came along, or with that of Kafka's clients.
func AnswerError(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	if message != nil && *message != "" {
		return Error{code, *message}
	}
	err := kerr.TypedErrorForCode(code)
	return Error{code, err.Description}
}

// Error is an error of the protocol as Kafka's tools word it.
type Error struct {
	Code int16
	Text string
}

func (e Error) Error() string { return e.Text }

package admin

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
)

// Settings are the Java client settings of one run of a tool. Their messages never quote a value,
// because a malformed file can put a secret anywhere.
type Settings struct {
	config.View // the given value, else the tool's default, else Java's

	role     Role
	given    map[string]string
	pairs    map[string]string // the part of given that is from the command line
	defaults map[string]string // of the tool
	warnings map[string]string // how a setting of the role does not take effect in this run

	decompressor batchDecompressor

	// Options sets these.
	seeds      []string
	connection []kgo.Opt // without those of the role

	stepTime time.Duration // what FindSeed has measured; see Stretch
}

// NewSettings merges the settings of a file and of the command line, which win.
func NewSettings(role Role, file, pairs map[string]string) *Settings {
	s := &Settings{role: role, given: map[string]string{}, pairs: pairs, defaults: map[string]string{}, warnings: map[string]string{}}
	maps.Copy(s.given, file)
	maps.Copy(s.given, pairs)
	s.View = func(key string) string {
		if s.Has(key) {
			return s.given[key]
		}
		return cmp.Or(s.defaults[key], clientSettings[key].defaultValue)
	}
	return s
}

// Has reports whether the user has given a setting.
func (s *Settings) Has(key string) bool {
	_, ok := s.given[key]
	return ok
}

// Set gives a setting the value of a flag, which replaces the value from the user's properties.
func (s *Settings) Set(key, value string) { s.given[key] = value }

// SetDefault replaces Java's default by that of the tool.
func (s *Settings) SetDefault(key, value string) { s.defaults[key] = value }

// Force sets a value that Kafka's tool always takes from a flag or from that flag's default. If the user's properties
// have another value, Force prepares a warning that it is ignored.
func (s *Settings) Force(key, value, flag string) {
	if s.String(key) != value {
		s.Ignore(key, "this tool takes it from --"+flag)
	}
	s.Set(key, value)
}

// Ignore prepares a warning if the user has given a setting that has no effect in this run.
func (s *Settings) Ignore(key, reason string) { s.Note(key, "is ignored, because "+reason) }

// Note prepares a warning that starts with a setting's name, if the user has given the setting and
// it has no warning yet.
func (s *Settings) Note(key, predicate string) {
	if s.Has(key) && s.warnings[key] == "" {
		s.warnings[key] = predicate
	}
}

// Is reports whether a setting has one of its choices, in any letter case.
func (s *Settings) Is(key, choice string) bool { return strings.EqualFold(s.String(key), choice) }

// Options checks the settings and translates them for franz-go.
func (s *Settings) Options(seeds []string) ([]kgo.Opt, error) {
	if err := s.validate(); err != nil {
		return nil, err
	}
	dial, login, err := loginOptions(s.given, s.Millis("socket.connection.setup.timeout.ms"))
	if err != nil {
		return nil, err
	}
	seeds = s.resolveSeeds(seeds)
	opts := append(s.connectionOptions(seeds), login...)
	opts = append(opts, kgo.Dialer(dial))
	s.seeds = seeds
	s.connection = slices.Clone(opts)
	switch {
	case s.role&producers != 0:
		more, err := s.producerOptions()
		return append(opts, more...), err
	case s.role&fetchers != 0:
		return append(opts, s.consumerOptions()...), nil
	}
	return opts, nil
}

func (s *Settings) validate() error {
	var problems []error
	for _, key := range slices.Sorted(maps.Keys(s.given)) {
		row := clientSettings[key]
		if row.roles&s.role != 0 && !row.values.contain(s.String(key)) {
			problems = append(problems, fmt.Errorf("%s is invalid; use %s", key, row.values.description))
		}
	}
	return errors.Join(problems...)
}

func clamp[T cmp.Ordered](value, lowest, highest T) T { return min(max(value, lowest), highest) }

// backoff returns the wait before each retry.
func (s *Settings) backoff() func(tries int) time.Duration {
	longest := s.Millis("retry.backoff.max.ms")
	first := min(s.Millis("retry.backoff.ms"), longest)
	return func(tries int) time.Duration { return min(first<<clamp(tries-1, 0, 20), longest) }
}

func (s *Settings) connectionOptions(seeds []string) []kgo.Opt {
	opts := []kgo.Opt{
		kgo.SeedBrokers(seeds...),
		kgo.ClientID(cmp.Or(s.String("client.id"), "ottla")),
		kgo.SoftwareNameAndVersion("ottla", command.OttlaVersion()),
		kgo.DisableClientMetrics(),
		kgo.DialTimeout(s.Millis("socket.connection.setup.timeout.ms")),
		kgo.ConnIdleTimeout(s.Millis("connections.max.idle.ms")),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.MetadataMaxAge(s.Millis("metadata.max.age.ms")),
		kgo.RetryBackoffFn(s.backoff()),
	}
	// franz-go adds this to a request's own timeout. Its default of 10 s stays, because it also
	// bounds the handshake with a frozen node.
	if s.Has("request.timeout.ms") && s.role&producers == 0 {
		opts = append(opts, kgo.RequestTimeoutOverhead(s.Millis("request.timeout.ms")))
	}
	return opts
}

// WarnIgnored names the settings that have no effect, or lie beyond a limit. Call it after Options,
// which finds those that depend on others.
func (s *Settings) WarnIgnored(w io.Writer) {
	s.noteLimits()
	for _, key := range slices.Sorted(maps.Keys(s.warnings)) {
		fmt.Fprintf(w, "Warning: %s %s.\n", key, s.warnings[key])
	}
	WarnUnused(w, "client settings", s.given, s.pairs, s.takesEffect)
}

func (s *Settings) takesEffect(key string) bool {
	layer, _, _ := strings.Cut(key, ".")
	if layer != "ssl" && layer != "sasl" {
		return clientSettings[key].roles&s.role != 0 || strings.HasPrefix(key, "config.providers")
	}
	if !strings.Contains(strings.ToLower(s.String("security.protocol")), layer) {
		return false
	}
	if def := config.Lookup(config.ScopeNode, key); def != nil {
		return def.Status == config.Effective
	}
	return key == "sasl.mechanism" || key == "sasl.oauthbearer.header.urlencode"
}

// WarnUnused names the properties that a tool does not use. It only counts a line of a file that
// does not look like a setting, because that may be a piece of a secret. Pairs are the properties
// from the command line.
func WarnUnused(w io.Writer, kind string, properties, pairs map[string]string, used func(key string) bool) {
	var names []string
	unnamed := 0
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		switch {
		case used(key):
		case pairs[key] != "", IsSettingName(key) && properties[key] != "", config.Lookup(config.ScopeNode, key) != nil:
			names = append(names, key)
		default:
			unnamed++
		}
	}
	if unnamed > 0 {
		names = append(names, fmt.Sprintf("%d with an unknown name (hidden, because it may be a secret)", unnamed))
	}
	if len(names) > 0 {
		fmt.Fprintf(w, "Warning: these %s are ignored: %s.\n", kind, strings.Join(names, ", "))
	}
}

// ReadClientFile reads the settings of an admin client, and names those that have no effect. A
// node's own configuration, which some tools take as their client file, gets no warning.
func ReadClientFile(w io.Writer, file string) (map[string]string, error) {
	properties, err := ReadProperties(file)
	if err == nil && properties["process.roles"] == "" {
		NewSettings(AdminClient, properties, nil).WarnIgnored(w)
	}
	return properties, err
}

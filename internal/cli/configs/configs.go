package configs

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

// NewConfigs makes the command configs, which stands in for kafka-configs.
func NewConfigs(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "configs (--describe | --alter) ENTITY [flags]",
		Short: "Describe and change the settings of topics, brokers, users, clients and groups",
		Long: `Describe and change settings while the cluster runs, as kafka-configs.sh does. Name the entity with one flag,
such as --topic orders, or with --entity-type topics --entity-name orders. Users have quotas and SCRAM
credentials. Clients and IP addresses have quotas.`,
		Example: `  ottla configs --describe --topic orders
  ottla configs --alter --topic orders --add-config retention.ms=3600000,cleanup.policy=[compact,delete]
  ottla configs --alter --topic orders --delete-config retention.ms
  ottla configs --describe --all --broker 1
  ottla configs --alter --user alice --add-config producer_byte_rate=1048576
  ottla configs --alter --user alice --add-config 'SCRAM-SHA-512=[password=secret]'`,
		Annotations: command.ReadAs(command.JoptSimple),
	}
	admin.Flags(cmd)
	admin.ControllerFlag(cmd)
	f := cmd.Flags()
	f.Bool("describe", false, "show the settings")
	f.Bool("alter", false, "change settings")
	f.Bool("all", false, "with --describe: include static settings and defaults")
	f.String("add-config", "", "the settings to set, as `key=value,...`; put a value with commas in [brackets]")
	f.String("add-config-file", "", "a properties `file` with the settings to set")
	f.StringArray("delete-config", nil, "the `keys` of the settings to delete, separated by commas")
	f.StringArray("entity-type", nil, "a `type`: "+strings.Join(entityTypes, ", ")+"; users and clients may be given together")
	names := &entityNames{}
	f.Var(nameFlag{names}, "entity-name", "the entity's `name`; give one for each --entity-type, in the same order")
	f.Var(defaultFlag{names}, "entity-default", "the default entity of the type, instead of --entity-name")
	f.Lookup("entity-default").NoOptDefVal = "true"
	for _, e := range entityFlags {
		if e.byDefault {
			f.Bool(e.flag, false, "the defaults for "+e.kind)
		} else {
			f.String(e.flag, "", e.text)
		}
	}
	command.CompleteWith(cmd, "entity-type", entityTypes...)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return runConfigs(cmd.Context(), s, cmd, names) }
	command.OfferJSON(s, cmd, "describe")
	command.VersionFlag(s, cmd)
	command.DeclareFlags(cmd, command.Prints, "describe")
	command.DeclareRepeats(cmd, "entity-default")
	return command.Declare(cmd, command.Changes)
}

// The types of what has settings, as the flags name them.
const (
	entityTopics        = "topics"
	entityClients       = "clients"
	entityUsers         = "users"
	entityBrokers       = "brokers"
	entityIPs           = "ips"
	entityLoggers       = "broker-loggers"
	entityClientMetrics = "client-metrics"
	entityGroups        = "groups"
)

// entityTypes is the order in which Kafka lists them.
var entityTypes = []string{entityLoggers, entityTopics, entityClients, entityUsers, entityBrokers, entityIPs, entityClientMetrics, entityGroups}

type entityFlagRow struct {
	flag, kind, text string
	byDefault        bool
}

// entityFlags are the flags that name an entity with its type, in the order in which they count.
var entityFlags = []entityFlagRow{
	{"topic", entityTopics, "a topic's `name`", false},
	{"client", entityClients, "a client `id`", false},
	{"user", entityUsers, "a user's `name`", false},
	{"broker", entityBrokers, "a broker's `id`", false},
	{"broker-logger", entityLoggers, "the `id` of the broker whose loggers to address", false},
	{"ip", entityIPs, "a client's IP `address`", false},
	{"client-metrics", entityClientMetrics, "the `name` of a client metrics subscription", false},
	{"group", entityGroups, "a group's `id`", false},
	{"client-defaults", entityClients, "", true},
	{"user-defaults", entityUsers, "", true},
	{"broker-defaults", entityBrokers, "", true},
	{"ip-defaults", entityIPs, "", true},
}

// entityNames are the values of --entity-name, and "" for each --entity-default, as they came.
type entityNames struct{ list []string }

type nameFlag struct{ *entityNames }

func (f nameFlag) Set(name string) error { f.list = append(f.list, name); return nil }

func (f nameFlag) String() string { return "" }

func (f nameFlag) Type() string { return "stringArray" }

type defaultFlag struct{ *entityNames }

func (f defaultFlag) Set(string) error { f.list = append(f.list, ""); return nil }

func (f defaultFlag) String() string { return "" }

func (f defaultFlag) Type() string { return "bool" }

// configs is one run of the tool: types and names of the entities that are meant. There may be fewer names than types.
type configs struct {
	*admin.Client
	cmd   *cobra.Command
	types []string
	names []string
}

func runConfigs(ctx context.Context, s *command.Streams, cmd *cobra.Command, names *entityNames) error {
	t := &configs{cmd: cmd, names: names.list}
	t.types = command.Texts(cmd, "entity-type")
	for _, e := range entityFlags {
		if command.Given(cmd, e.flag) {
			name := ""
			if !e.byDefault {
				name = command.Text(cmd, e.flag)
			}
			t.types, t.names = append(t.types, e.kind), append(t.names, name)
		}
	}
	if err := t.check(s); err != nil {
		return err
	}
	if command.Given(cmd, "alter") && len(t.types) != len(t.names) {
		return errors.New("each --entity-type needs an --entity-name or --entity-default")
	}
	var err error
	if t.Client, err = admin.Dial(ctx, s, cmd); err != nil {
		return err
	}
	defer t.Close()
	if command.Given(cmd, "alter") {
		return admin.Classed(t.alter(ctx))
	}
	return admin.Classed(t.describe(ctx))
}

// check refuses combinations in Kafka's order and words.
func (t *configs) check(s *command.Streams) error {
	has := func(name string) bool { return command.Given(t.cmd, name) }
	if has("alter") == has("describe") {
		return command.Usage("choose one action: --describe or --alter")
	}
	if err := command.RefuseTogether(t.cmd, "describe", "add-config", "delete-config"); err != nil {
		return err
	}
	if err := t.checkTypes(s); err != nil {
		return err
	}
	entityFlag := slices.ContainsFunc(entityFlags, func(e entityFlagRow) bool { return has(e.flag) })
	switch {
	case entityFlag && (has("entity-name") || has("entity-type") || has("entity-default")):
		return errors.New("name the entity either with --entity-type or with a flag such as --topic, not both")
	case has("bootstrap-server") && has("bootstrap-controller"):
		return errors.New("--bootstrap-server cannot be combined with --bootstrap-controller")
	}
	if err := t.checkNames(); err != nil {
		return err
	}
	if has("describe") {
		return t.checkDescribe()
	}
	return t.checkAlter()
}

func (t *configs) checkTypes(s *command.Streams) error {
	var twice []string
	for i, kind := range t.types {
		if slices.Contains(t.types[:i], kind) && !slices.Contains(twice, kind) {
			twice = append(twice, kind)
		}
	}
	if len(twice) > 0 {
		return fmt.Errorf("entity type %s is given twice", strings.Join(twice, ","))
	}
	if admin.Unaddressed(s, t.cmd) {
		return errors.New("--bootstrap-server or --bootstrap-controller is required")
	}
	for _, kind := range t.types {
		if !slices.Contains(entityTypes, kind) {
			return fmt.Errorf("entity type %s is unknown; use one of %s",
				kind, strings.Join(entityTypes, ", "))
		}
	}
	if len(t.types) == 0 {
		return errors.New("no entity is named; use --entity-type, or a flag such as --topic")
	}
	if len(t.types) > 1 && (len(t.types) > 2 || !t.has(entityUsers) || !t.has(entityClients)) {
		return errors.New("the only entity types that can be combined are users and clients")
	}
	return nil
}

// has says whether an entity of the type is meant.
func (t *configs) has(kinds ...string) bool {
	return slices.ContainsFunc(t.types, func(kind string) bool { return slices.Contains(kinds, kind) })
}

func (t *configs) checkNames() error {
	for _, name := range t.names {
		if name == "" {
			continue
		}
		if _, err := strconv.ParseInt(name, 10, 32); err != nil && t.has(entityBrokers, entityLoggers) {
			return fmt.Errorf("%s: %q is not a broker id", t.types[0], name)
		}
		if t.has(entityIPs) && net.ParseIP(name) == nil {
			if _, err := net.LookupHost(name); err != nil {
				return fmt.Errorf("%s: %q is neither an IP address nor a host that resolves", t.types[0], name)
			}
		}
	}
	return nil
}

// named says whether an entity has a name, and is not the default.
func (t *configs) named() bool {
	return slices.ContainsFunc(t.names, func(name string) bool { return name != "" })
}

func (t *configs) checkDescribe() error {
	types := strings.Join(t.types, ",")
	if command.Given(t.cmd, "entity-default") && !t.has(entityUsers, entityClients, entityBrokers, entityIPs) {
		return fmt.Errorf("%s have no default entity; use --entity-name", types)
	}
	if t.has(entityLoggers) && !t.named() {
		return fmt.Errorf("describing %s needs --entity-name", types)
	}
	return nil
}

func (t *configs) checkAlter() error {
	add, file := command.Given(t.cmd, "add-config"), command.Given(t.cmd, "add-config-file")
	switch {
	case t.has(entityUsers, entityClients, entityBrokers, entityIPs) && len(t.names) == 0:
		return errors.New("--alter needs --entity-name or --entity-default")
	case !t.has(entityUsers, entityClients, entityBrokers, entityIPs) && !t.named():
		return fmt.Errorf("altering %s needs --entity-name", strings.Join(t.types, ","))
	case add && file:
		return errors.New("--add-config cannot be combined with --add-config-file")
	case !add && !file && !command.Given(t.cmd, "delete-config"):
		return errors.New("--alter needs --add-config, --add-config-file or --delete-config")
	}
	return nil
}

// errBrokersOnly is what Kafka's client says of requests that it does not send to controllers.
var errBrokersOnly = errors.New("controllers do not serve this request; use --bootstrap-server")

// singular is the name of one of a type.
func singular(kind string) string { return strings.TrimSuffix(kind, "s") }

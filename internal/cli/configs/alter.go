package configs

import (
	"cmp"
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
)

func (t *configs) alter(ctx context.Context) error {
	added, err := t.added()
	if err != nil {
		return err
	}
	var deleted []string
	for _, list := range command.Texts(t.cmd, "delete-config") {
		for _, key := range strings.Split(list, ",") {
			deleted = append(deleted, strings.TrimSpace(key))
		}
	}
	switch kind := t.types[0]; kind {
	case entityUsers, entityClients:
		err = t.alterClients(ctx, added, deleted)
	case entityIPs:
		if odd := t.others(added, deleted, isIPQuota); len(odd) > 0 {
			return fmt.Errorf("an IP address has only connection quotas, so it cannot have %s",
				strings.Join(odd, ", "))
		}
		err = t.alterQuotas(ctx, added, deleted)
	default:
		err = t.alterResource(ctx, added, deleted)
	}
	if err != nil {
		return err
	}
	if t.names[0] == "" {
		fmt.Fprintf(t.Out, "Completed updating default config for %s in the cluster.\n", t.types[0])
	} else {
		fmt.Fprintf(t.Out, "Completed updating config for %s %s.\n", singular(t.types[0]), t.names[0])
	}
	if pattern := added[config.ProtectedTopicsKey]; pattern != "" {
		t.showProtected(ctx, pattern)
	}
	return nil
}

// configKey is what a key may be made of; $ stands in names of loggers.
var configKey = regexp.MustCompile(`^[$a-zA-Z0-9._-]*$`)

// isSetting reports whether some kind of entity has a setting, a quota or a credential of this name.
func isSetting(key string) bool {
	scopes := []config.Scope{config.ScopeTopic, config.ScopeGroup, config.ScopeClientMetrics}
	return config.BrokerDef(key) != nil || undottedKey.MatchString(key) ||
		slices.ContainsFunc(scopes, func(s config.Scope) bool { return config.Lookup(s, key) != nil })
}

// undottedKey matches the names of quotas, SCRAM credentials and top-level loggers.
var undottedKey = regexp.MustCompile(`^([a-z_]+_(rate|percentage)|SCRAM-SHA-\d+|root|kafka|ottla)$`)

// added reads --add-config and --add-config-file.
func (t *configs) added() (map[string]string, error) {
	added, err := admin.ReadUnresolved(command.Text(t.cmd, "add-config-file"))
	if err != nil {
		return nil, err
	}
	for key, value := range added {
		if !isSetting(key) && config.MayBeSecret(key, value) { // a broker would quote it, or store it as a name
			return nil, errors.New("--add-config-file has a line that is no setting, which is not shown because it may hold a secret; " +
				"write each value on the line of its key, or give such a key with --add-config")
		}
	}
	if command.Given(t.cmd, "add-config") {
		for _, pair := range outsideBrackets(command.Text(t.cmd, "add-config"), ',') {
			parts := outsideBrackets(pair, '=')
			if len(parts) != 2 {
				return nil, errors.New("--add-config is malformed; " +
					"write key=value,key=value, and put a value with commas in [brackets], or use --add-config-file")
			}
			key, value := config.Trim(parts[0]), config.Trim(parts[1])
			if strings.HasPrefix(value, "[") && strings.HasSuffix(value, "]") {
				value = config.Trim(value[1 : len(value)-1])
			}
			if strings.ContainsAny(value, "[]") { // Kafka's tool would refuse some of these, and drop the brackets of others
				return nil, errors.New("--add-config takes brackets only around a whole value; " +
					"put a value that has brackets into --add-config-file, without the outer ones")
			}
			if err := command.PutOnce(added, key, value); err != nil {
				return nil, err
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(added)) {
		if !configKey.MatchString(key) {
			return nil, fmt.Errorf("setting name %q has an invalid character", key)
		}
	}
	return added, nil
}

// outsideBrackets splits text at a separator that stands in no [brackets].
func outsideBrackets(text string, separator byte) []string {
	var parts []string
	begin, inside := 0, false
	for i := range len(text) {
		switch text[i] {
		case '[':
			inside = true
		case ']':
			inside = false
		case separator:
			if !inside {
				parts = append(parts, text[begin:i])
				begin = i + 1
			}
		}
	}
	return append(parts, text[begin:])
}

// wildcard finds the * of a pattern such as audit-*, which is valid, but does not match audit-eu.
var wildcard = regexp.MustCompile(`(^|[^\\])[\w-]\*`)

// alterResource changes settings of a topic, a broker, its loggers, a group or a subscription to metrics.
func (t *configs) alterResource(ctx context.Context, added map[string]string, deleted []string) error {
	kind, name := t.types[0], t.names[0]
	if kind == entityLoggers {
		loggers, err := t.settings(ctx, kind, name)
		if err != nil {
			return err
		}
		unknown := t.others(added, deleted, func(key string) bool {
			return slices.ContainsFunc(loggers, func(l kmsg.DescribeConfigsResponseResourceConfig) bool { return l.Name == key })
		})
		if len(unknown) > 0 {
			return fmt.Errorf("logger %s is unknown; list the loggers with --describe", strings.Join(unknown, ","))
		}
	}
	var changes []admin.ConfigChange
	for _, key := range deleted {
		changes = append(changes, admin.ConfigChange{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete})
	}
	for _, key := range slices.Sorted(maps.Keys(added)) {
		changes = append(changes, admin.ConfigChange{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: new(added[key])})
		// A broker stores any key. This is no error, because the broker may be newer than the tool.
		if kind == entityBrokers && config.IsMisspelledOwn(key) {
			fmt.Fprintf(t.Err, "Warning: %s\n", config.UnknownSetting(key))
		}
		if slices.Contains(config.TopicPolicyKeys[:], key) && wildcard.MatchString(added[key]) {
			fmt.Fprintf(t.Err, "Warning: %s is a regular expression, in which * repeats the character before it; for any text, write .*\n", key)
		}
	}
	return t.alterOne(ctx, kind, name, changes)
}

// others are the keys that do not belong to what may be changed.
func (t *configs) others(added map[string]string, deleted []string, belongs func(string) bool) []string {
	return slices.DeleteFunc(append(slices.Clone(deleted), slices.Sorted(maps.Keys(added))...), belongs)
}

func isIPQuota(key string) bool { return key == "connection_creation_rate" }

func isClientQuota(key string) bool {
	return slices.Contains([]string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}, key)
}

// alterClients changes quotas of users and clients, or the credentials of a user.
func (t *configs) alterClients(ctx context.Context, added map[string]string, deleted []string) error {
	credential := func(key string) bool { return scramMechanism(key) != nil }
	what, belongs := "quotas and SCRAM credentials", func(key string) bool { return isClientQuota(key) || credential(key) }
	kind := entityUsers
	if t.has(entityClients) {
		what, belongs, kind = "quotas", isClientQuota, entityClients
	}
	if odd := t.others(added, nil, belongs); len(odd) > 0 {
		return fmt.Errorf("cannot add %s: %s have only %s", strings.Join(odd, ","), kind, what)
	}
	if odd := t.others(nil, deleted, belongs); len(odd) > 0 {
		return fmt.Errorf("cannot delete %s: %s have only %s", strings.Join(odd, ","), kind, what)
	}
	credentials, quotas := t.others(added, deleted, isClientQuota), t.others(added, deleted, credential)
	switch {
	case len(credentials) == 0 && len(quotas) > 0:
		return t.alterQuotas(ctx, added, deleted)
	case slices.Contains(t.names, ""):
		return errors.New("the default user cannot have SCRAM credentials; name a user")
	case len(quotas) > 0:
		return errors.New("quotas and SCRAM credentials need separate requests; run one command for each")
	}
	return t.alterCredentials(ctx, added, deleted)
}

func (t *configs) alterQuotas(ctx context.Context, added map[string]string, deleted []string) error {
	old, err := t.quotas(ctx)
	if err != nil {
		return err
	}
	missing := slices.DeleteFunc(slices.Clone(deleted), func(key string) bool {
		return len(old) > 0 && slices.ContainsFunc(old[0].Values, func(v kmsg.DescribeClientQuotasResponseEntryValue) bool { return v.Key == key })
	})
	if len(missing) > 0 {
		return fmt.Errorf("cannot delete %s: the entity has no such quota", strings.Join(missing, ","))
	}
	entry := kmsg.NewAlterClientQuotasRequestEntry()
	for i, kind := range t.types {
		e := kmsg.NewAlterClientQuotasRequestEntryEntity()
		e.Type = quotaEntity(kind)
		if t.names[i] != "" {
			e.Name = &t.names[i]
		}
		entry.Entity = append(entry.Entity, e)
	}
	for _, key := range slices.Sorted(maps.Keys(added)) {
		op := kmsg.NewAlterClientQuotasRequestEntryOp()
		op.Key = key
		if op.Value, err = strconv.ParseFloat(added[key], 64); err != nil {
			return fmt.Errorf("quota %s: value '%s' is invalid; use a number", key, added[key])
		}
		entry.Ops = append(entry.Ops, op)
	}
	for _, key := range deleted {
		op := kmsg.NewAlterClientQuotasRequestEntryOp()
		op.Key, op.Remove = key, true
		entry.Ops = append(entry.Ops, op)
	}
	return sendQuotas(ctx, t.Client, []kmsg.AlterClientQuotasRequestEntry{entry})
}

func sendQuotas(ctx context.Context, client *admin.Client, entries []kmsg.AlterClientQuotasRequestEntry) error {
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = entries
	answer, err := client.Ask(ctx, "alterClientQuotas", req)
	if err != nil {
		return err
	}
	for _, e := range answer.(*kmsg.AlterClientQuotasResponse).Entries {
		err = cmp.Or(err, admin.AnswerError(e.ErrorCode, e.ErrorMessage))
	}
	return err
}

// scram is a mechanism of credentials, with the number that the protocol has for it.
type scram struct {
	code int8
	name string
	hash func() hash.Hash
}

var scrams = []scram{{1, "SCRAM-SHA-256", sha256.New}, {2, "SCRAM-SHA-512", sha512.New}}

// minScramIterations is the least that Kafka takes, and what it takes if nobody says more.
const minScramIterations = 4096

func scramMechanism(name string) *scram {
	for i := range scrams {
		if scrams[i].name == name {
			return &scrams[i]
		}
	}
	return nil
}

var scramText = regexp.MustCompile(`^(?:iterations=(-?[0-9]*),)?password=(.*)$`)

// lateIterations matches a password that has swallowed the number of iterations.
var lateIterations = regexp.MustCompile(`, *iterations=[0-9]+$`)

// credential makes what the cluster keeps of a password; the password itself is not sent.
func (m *scram) credential(user, text string) (kmsg.AlterUserSCRAMCredentialsRequestUpsertion, error) {
	u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
	u.Name, u.Mechanism, u.Iterations = user, m.code, minScramIterations
	match := scramText.FindStringSubmatch(text)
	if match == nil || lateIterations.MatchString(match[2]) {
		return u, fmt.Errorf("the %s credential is malformed; write [password=SECRET] or [iterations=N,password=SECRET], "+
			"and in --add-config-file leave out the brackets", m.name)
	}
	if match[1] != "" && match[1] != "-1" {
		n, err := strconv.ParseInt(match[1], 10, 32)
		if err != nil {
			return u, fmt.Errorf("iterations=%s is invalid; use a 32-bit integer", match[1])
		}
		u.Iterations = int32(n)
	}
	if u.Iterations < minScramIterations {
		return u, fmt.Errorf("%s: iterations=%d is too low; use at least %d", m.name, u.Iterations, minScramIterations)
	}
	u.Salt = make([]byte, 20)
	_, _ = rand.Read(u.Salt) // it never fails
	var err error
	u.SaltedPassword, err = pbkdf2.Key(m.hash, match[2], u.Salt, int(u.Iterations), m.hash().Size())
	return u, err
}

func (t *configs) alterCredentials(ctx context.Context, added map[string]string, deleted []string) error {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, name := range deleted {
		d := kmsg.NewAlterUserSCRAMCredentialsRequestDeletion()
		d.Name, d.Mechanism = t.names[0], scramMechanism(name).code
		req.Deletions = append(req.Deletions, d)
	}
	for _, name := range slices.Sorted(maps.Keys(added)) {
		u, err := scramMechanism(name).credential(t.names[0], added[name])
		if err != nil {
			return err
		}
		req.Upsertions = append(req.Upsertions, u)
	}
	return t.sendCredentials(ctx, req)
}

func (t *configs) sendCredentials(ctx context.Context, req *kmsg.AlterUserSCRAMCredentialsRequest) error {
	if t.Controllers {
		return errBrokersOnly
	}
	var change kmsg.Request = req
	if len(req.Deletions) == 0 { // a second deletion would fail
		change = admin.SafeToRepeat(req)
	}
	answer, err := t.Ask(ctx, "alterUserScramCredentials", change)
	if err != nil {
		return err
	}
	for _, r := range answer.(*kmsg.AlterUserSCRAMCredentialsResponse).Results {
		err = cmp.Or(err, admin.AnswerError(r.ErrorCode, r.ErrorMessage))
	}
	return err
}

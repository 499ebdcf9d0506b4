package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// readSourceConfig returns the settings of --source-config that a mirror uses, and warns of the others.
func readSourceConfig(file string, source []string, warnings io.Writer) (map[string]string, error) {
	const uses = "a mirror uses only TLS, SASL, config providers and client.id"
	properties, err := readForBrokers(file)
	if err == nil {
		err = checkIsJavaFile(properties)
	}
	if err != nil {
		return nil, err
	}
	admin.WarnIfElsewhere(warnings, properties, source)
	strays := 0
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		switch {
		case key == "security.protocol", key == "client.id":
			continue
		case javaSettings[key] != "":
			fmt.Fprintf(warnings, "Warning: %q in --source-config has no effect, because it is librdkafka's; write %s.\n", key, javaSettings[key])
		case strings.HasPrefix(key, "ssl."), strings.HasPrefix(key, "sasl."):
			if reason := whyUnused(key, properties["security.protocol"]); reason != "" {
				fmt.Fprintf(warnings, "Warning: %q in --source-config has no effect; %s.\n", key, reason)
			}
			continue
		case strings.HasPrefix(key, "config.providers"), key == "bootstrap.servers": // they have done their work
		case admin.IsSettingName(key):
			fmt.Fprintf(warnings, "Warning: %q in --source-config has no effect; %s.\n", key, uses)
		default:
			strays++
		}
		delete(properties, key)
	}
	if strays > 0 {
		fmt.Fprintf(warnings, "Warning: --source-config has lines that are no settings, %d in all, which are not shown because they may hold a secret; "+
			"write keys in lower case, and end a line with \\ to continue its value.\n", strays)
	}
	return properties, nil
}

// completeSource gives a new mirror without --source the address of the file that has its login.
func (r *run) completeSource() error {
	if command.Given(r.cmd, "source") {
		return nil
	}
	properties, err := readForBrokers(command.Text(r.cmd, "source-config"))
	if err != nil {
		return err
	}
	if properties["bootstrap.servers"] == "" {
		return command.Usage("--source is missing; give it, or a --source-config with bootstrap.servers")
	}
	return r.cmd.Flags().Set("source", properties["bootstrap.servers"])
}

// checkStoredSource fails if --source-config names another cluster than the source that the mirror has. The user has not
// typed that address, and the brokers would go on sending the login there. Only the file's own addresses get it here.
func (r *run) checkStoredSource(ctx context.Context) error {
	properties, err := readForBrokers(command.Text(r.cmd, "source-config"))
	own := admin.OwnAddresses(properties)
	if err != nil || own == "" {
		return err
	}
	m, err := r.describe(ctx)
	source := strings.Join(m.Source, ",")
	if err != nil || admin.IsAmong(source, own) {
		return err
	}
	client, err := r.dialCluster(ctx, own, properties, m.ClusterID)
	if err != nil {
		return fmt.Errorf("--source-config is for %s, but the mirror's source is %s; give --source too if the file is for that source: %w",
			command.Printable(own), command.Printable(source), err)
	}
	client.Close()
	return nil
}

const loginSetting = `sasl.jaas.config=%s required username="NAME" password="PASSWORD";`

// javaSettings says what a Java client's file has in place of librdkafka's settings.
var javaSettings = map[string]string{
	"sasl.mechanisms":          "sasl.mechanism",
	"sasl.username":            "it into sasl.jaas.config",
	"sasl.password":            "it into sasl.jaas.config",
	"ssl.ca.location":          "ssl.truststore.type=PEM and ssl.truststore.location",
	"ssl.ca.pem":               "ssl.truststore.type=PEM and ssl.truststore.certificates",
	"ssl.certificate.location": "ssl.keystore.type=PEM and ssl.keystore.location, with the key and the certificate in one file",
	"ssl.key.location":         "ssl.keystore.type=PEM and ssl.keystore.location, with the key and the certificate in one file",
	"ssl.certificate.pem":      "ssl.keystore.type=PEM and ssl.keystore.certificate.chain",
	"ssl.key.pem":              "ssl.keystore.type=PEM and ssl.keystore.key",
}

// jaasSection matches a value that begins like a section of a JAAS file.
var jaasSection = regexp.MustCompile(`^\s*(\w+\s*)?\{`)

// checkIsJavaFile fails if the login is written in the form of librdkafka or of a JAAS file.
func checkIsJavaFile(properties map[string]string) error {
	login := properties["sasl.jaas.config"]
	switch {
	case !strings.HasPrefix(strings.ToUpper(config.Trim(properties["security.protocol"])), "SASL_"):
	case jaasSection.MatchString(login), login == "" && jaasSection.MatchString(properties["KafkaClient"]):
		return fmt.Errorf("--source-config has a section of a JAAS file; write only what is between its braces, on one line: "+loginSetting, "MODULE")
	case login == "" && properties["sasl.username"] != "":
		mechanism, module := "PLAIN", "org.apache.kafka.common.security.plain.PlainLoginModule"
		if name := strings.ToUpper(config.Trim(cmp.Or(properties["sasl.mechanism"], properties["sasl.mechanisms"]))); name == "SCRAM-SHA-256" || name == "SCRAM-SHA-512" {
			mechanism, module = name, "org.apache.kafka.common.security.scram.ScramLoginModule"
		}
		return fmt.Errorf("--source-config has librdkafka's sasl.username, but must be a Java client's file; write sasl.mechanism=%s and "+loginSetting, mechanism, module)
	}
	return nil
}

// warnOfLists warns of a comma in a pattern, which matches only a comma and separates nothing.
func warnOfLists(spec mirrorapi.Spec, warnings io.Writer) {
	for i, pattern := range []*string{spec.Topics, spec.Exclude, spec.Groups} {
		if pattern != nil && strings.Contains(*pattern, ",") && !strings.ContainsAny(*pattern, `{[\`) {
			fmt.Fprintf(warnings, "Warning: --%s takes one regular expression, not a list; separate names with |, as in '%s'.\n",
				[]string{"topics", "exclude", "groups"}[i], strings.NewReplacer(", ", "|", ",", "|").Replace(*pattern))
		}
	}
}

// readForBrokers reads a properties file, and resolves its placeholders except those of the brokers' provider. The
// file may declare that one for verify.
func readForBrokers(file string) (map[string]string, error) {
	properties, err := admin.ReadUnresolved(file)
	var entries []config.Entry
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		if !strings.HasPrefix(key, "config.providers.mirror.") {
			entries = append(entries, config.Entry{Key: key, Value: properties[key]})
		}
	}
	entries, problems := config.Resolve(entries)
	for _, e := range entries {
		properties[e.Key] = e.Value
	}
	return properties, errors.Join(append(problems, err)...)
}

// whyUnused returns why a TLS or SASL setting has no effect with a security protocol, or "".
func whyUnused(key, protocol string) string {
	layer, _, _ := strings.Cut(key, ".")
	protocol = strings.ToUpper(cmp.Or(config.Trim(protocol), config.Plaintext))
	isClientOnly := key == "sasl.mechanism" || key == "sasl.oauthbearer.header.urlencode"
	switch def := config.Lookup(config.ScopeNode, key); {
	case def == nil && !isClientOnly && config.Nearest(key) != "":
		return "it may be a misspelling of " + config.Nearest(key)
	case def == nil && !isClientOnly:
		return "Kafka's clients have no such setting"
	case def != nil && def.Status != config.Effective:
		return def.Reason
	case !strings.Contains(protocol, strings.ToUpper(layer)):
		return "security.protocol is " + protocol
	}
	return ""
}

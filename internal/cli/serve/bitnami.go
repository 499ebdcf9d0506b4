package serve

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

// bitnamiPrefix starts the variables that are settings in the bitnami/kafka image.
const bitnamiPrefix = "KAFKA_CFG_"

// bitnamiVariable matches that image's other variables, from which its start script derives settings.
var bitnamiVariable = regexp.MustCompile(`^KAFKA_((CLIENT_(USERS|PASSWORDS|LISTENER_NAME|SASL_MECHANISM)|(INTER_BROKER|CONTROLLER)_(USER|PASSWORD)|` +
	`CERTIFICATE_PASSWORD|TLS_TYPE|TLS_(\w+_)?CLIENT_AUTH|(KRAFT_)?CLUSTER_ID|INITIAL_CONTROLLERS)(_FILE)?|TLS_TRUSTSTORE_FILE|ENABLE_KRAFT|\w+_COMMAND)$`)

// bitnami translates the environment of a bitnami/kafka container.
type bitnami struct {
	*settings
	root      string
	variables map[string]string // those that match bitnamiVariable, without KAFKA_
	given     map[string]string // settings
	problems  []error
}

// readEnvironment takes the settings in KAFKA_* variables. With a KAFKA_CFG_* variable among them,
// it follows the conventions of Bitnami's image, whose files are below root.
func (s *settings) readEnvironment(environ []string, root string) error {
	if os.Getenv(containerVariable) == "true" {
		environ = slices.DeleteFunc(slices.Clone(environ), countsAsUnset)
	}
	if !slices.ContainsFunc(environ, func(kv string) bool { return strings.HasPrefix(kv, bitnamiPrefix) }) {
		s.more = config.FromEnvironment(environ)
		return nil
	}
	b := &bitnami{settings: s, root: root, variables: map[string]string{}, given: map[string]string{}}
	var others []string
	var own []config.Entry
	for _, kv := range slices.Sorted(slices.Values(resolveAliases(environ))) {
		name, value, _ := strings.Cut(kv, "=")
		if rest, ok := strings.CutPrefix(name, bitnamiPrefix); ok {
			key := strings.ReplaceAll(config.Lower(rest), "_", ".")
			key = strings.NewReplacer("sasl.ssl", "sasl_ssl", "sasl.plaintext", "sasl_plaintext").Replace(key)
			own = append(own, config.FromVariable(name, key, value))
		} else if bitnamiVariable.MatchString(name) {
			b.readVariable(name, value)
		} else {
			others = append(others, kv)
		}
	}
	s.more = append(config.FromEnvironment(others), own...)
	for _, e := range s.more {
		b.given[e.Key] = config.Trim(e.Value)
	}
	b.derive()
	return errors.Join(b.problems...)
}

func (b *bitnami) fail(format string, args ...any) {
	b.problems = append(b.problems, fmt.Errorf(format, args...))
}

func (b *bitnami) readVariable(name, value string) {
	short := strings.TrimPrefix(name, "KAFKA_")
	switch base, indirect := strings.CutSuffix(short, "_FILE"); {
	case value == "":
	case strings.HasSuffix(name, "_COMMAND"):
		b.fail("environment variable %s: Ottla runs no shell commands; set the value in a %s* variable", name, bitnamiPrefix)
	case indirect && short != "TLS_TRUSTSTORE_FILE": // sorted after the variable that it overrides
		b.variables[base] = strings.TrimRight(b.readFile(name, value), "\n")
	default:
		b.variables[short] = value
	}
}

func (b *bitnami) readFile(purpose, path string) string {
	text, err := config.ReadReferencedFile(path)
	if err != nil {
		b.fail("%s: %w", purpose, err)
	}
	return string(text)
}

// set adds a setting unless a variable gives it.
func (b *bitnami) set(key, value string) {
	if _, given := b.given[key]; !given && value != "" {
		b.given[key] = value
		b.more = append(b.more, config.Entry{Key: key, Value: value, File: "the conventions of Bitnami's image"})
	}
}

// mounted returns the path of a file in one of the image's two configuration directories.
func (b *bitnami) mounted(name string) (path string, exists bool) {
	for _, dir := range []string{"bitnami/kafka/config", "opt/bitnami/kafka/config"} {
		if path = filepath.Join(b.root, dir, name); !missing(path) {
			return path, true
		}
	}
	return path, false
}

func (b *bitnami) derive() {
	path := b.path
	if mounted := filepath.Join(b.root, mountedProperties); path == "" && os.Getenv(containerVariable) == "true" && !missing(mounted) {
		path = mounted // see adaptToContainer
	}
	if file, exists := b.mounted("server.properties"); exists && path == "" {
		b.fail("%s is mounted beside %s* variables: give it as the argument of ottla server", file, bitnamiPrefix)
	}
	if b.given["zookeeper.connect"] != "" && b.given["process.roles"] == "" {
		b.fail("environment variable %sZOOKEEPER_CONNECT: Ottla cannot run in ZooKeeper mode; "+
			"remove it and set %[1]sPROCESS_ROLES", bitnamiPrefix)
	}
	b.clusterID, b.initialControllers = cmp.Or(b.variables["CLUSTER_ID"], b.variables["KRAFT_CLUSTER_ID"]), b.variables["INITIAL_CONTROLLERS"]
	if path != "" { // the variables only adjust the file, so no default may override it
		for _, name := range slices.Sorted(maps.Keys(b.variables)) {
			b.fail("environment variable KAFKA_%s works only without a properties file: put its settings into %s", name, path)
		}
		return
	}
	// The image with a shell always has /bitnami, which must not hide data that the minimal image wrote.
	volume := filepath.Join(b.root, "bitnami")
	hidesData := os.Getenv(containerVariable) == "true" && !missing(filepath.Join(b.root, containerData, "meta.properties")) &&
		missing(filepath.Join(volume, "kafka/data/meta.properties"))
	if !missing(volume) && !hidesData && b.given["log.dir"] == "" {
		b.set("log.dirs", filepath.Join(volume, "kafka/data"))
	}
	for _, key := range []string{
		"offsets.topic.replication.factor", "transaction.state.log.replication.factor", "transaction.state.log.min.isr",
		"share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr",
	} {
		b.set(key, "1")
	}
	protocols := b.protocols()
	for _, listener := range slices.Sorted(maps.Keys(protocols)) {
		if strings.HasSuffix(protocols[listener], config.SSL) {
			b.deriveTLS(listener, protocols[listener])
		}
		if strings.HasPrefix(protocols[listener], "SASL_") {
			b.deriveSASL(listener)
		}
	}
}

// protocols returns the security protocol of each listener that the node serves or connects to.
func (b *bitnami) protocols() map[string]string {
	split := func(key string) []string { return strings.FieldsFunc(config.Upper(b.given[key]), isSeparator) }
	protocols, listeners := map[string]string{}, split("listeners")
	if len(listeners) == 0 { // a container then binds the advertised ones
		listeners = split("advertised.listeners")
	}
	for _, item := range slices.Concat(listeners, split("controller.listener.names")) {
		name, _, _ := strings.Cut(item, ":")
		protocols[name] = name
	}
	for item := range strings.SplitSeq(config.Upper(b.given["listener.security.protocol.map"]), ",") {
		if name, protocol, _ := strings.Cut(item, ":"); protocols[config.Trim(name)] != "" {
			protocols[config.Trim(name)] = config.Trim(protocol)
		}
	}
	return protocols
}

func isSeparator(r rune) bool { return r == ',' || r == ';' || r <= ' ' }

func (b *bitnami) deriveTLS(listener, protocol string) {
	b.set("ssl.client.auth", b.variables["TLS_CLIENT_AUTH"])
	if protocol == config.SSL { // the image's default never applied to SASL_SSL
		b.set("ssl.client.auth", "required")
	}
	b.set(config.ListenerKey(listener, "ssl.client.auth"), b.variables["TLS_"+listener+"_CLIENT_AUTH"])
	kind, password := cmp.Or(config.Upper(b.variables["TLS_TYPE"]), "JKS"), b.variables["CERTIFICATE_PASSWORD"]
	b.set("ssl.keystore.type", kind)
	b.set("ssl.truststore.type", kind)
	b.set("ssl.key.password", password)
	file := func(name string) string { path, _ := b.mounted("certs/" + name); return path }
	trust := cmp.Or(b.variables["TLS_TRUSTSTORE_FILE"], file("kafka.truststore."+strings.ToLower(kind)))
	if b.given["ssl.truststore.certificates"] == "" {
		b.set("ssl.truststore.location", trust)
	}
	switch {
	case kind == "JKS":
		b.set("ssl.keystore.location", file("kafka.keystore.jks"))
		b.set("ssl.keystore.password", password)
		b.set("ssl.truststore.password", password)
	case kind != "PEM":
		b.fail("environment variable KAFKA_TLS_TYPE must be JKS or PEM")
	case b.given["ssl.keystore.location"]+b.given["ssl.keystore.key"] == "":
		b.set("ssl.keystore.key", b.readFile("KAFKA_TLS_TYPE is PEM", file("kafka.keystore.key")))
		b.set("ssl.keystore.certificate.chain", b.readFile("KAFKA_TLS_TYPE is PEM", file("kafka.keystore.pem")))
	}
}

// account is a user with a password, and the variable that the password comes from.
type account struct{ name, password, variable string }

// deriveSASL writes a listener's JAAS settings. Unlike Bitnami's image it has no default passwords.
func (b *bitnami) deriveSASL(listener string) {
	b.set("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512")
	users, own, ownMechanism := b.clients(), account{}, ""
	switch {
	case slices.Contains(strings.FieldsFunc(config.Upper(b.given["controller.listener.names"]), isSeparator), listener):
		own = account{cmp.Or(b.variables["CONTROLLER_USER"], "controller_user"), b.variables["CONTROLLER_PASSWORD"], "KAFKA_CONTROLLER_PASSWORD"}
		users, ownMechanism = nil, b.given["sasl.mechanism.controller.protocol"]
		b.set(config.ListenerKey(listener, "sasl.enabled.mechanisms"), ownMechanism)
	case listener == config.Upper(cmp.Or(b.given["inter.broker.listener.name"], b.given["security.inter.broker.protocol"], "INTERNAL")):
		own = account{cmp.Or(b.variables["INTER_BROKER_USER"], "user"), b.variables["INTER_BROKER_PASSWORD"], "KAFKA_INTER_BROKER_PASSWORD"}
		ownMechanism = b.given["sasl.mechanism.inter.broker.protocol"]
	}
	_, hasProperty := config.SystemProperty("java.security.auth.login.config")
	file, hasFile := b.mounted("kafka_jaas.conf")
	if hasFile && !hasProperty {
		b.fail("%s is mounted: add -Djava.security.auth.login.config=%[1]s to KAFKA_OPTS", file)
	}
	enabled := cmp.Or(b.given[config.ListenerKey(listener, "sasl.enabled.mechanisms")], b.given["sasl.enabled.mechanisms"])
	for _, mechanism := range strings.FieldsFunc(enabled, isSeparator) {
		if strings.HasPrefix(mechanism, "SCRAM-") {
			b.addScramUsers(mechanism, users...)
			if mechanism == ownMechanism && own.password != "" {
				b.addScramUsers(mechanism, own)
			}
		}
		key := config.MechanismKey(listener, mechanism, "sasl.jaas.config")
		if fromFile := hasFile || hasProperty && len(users) == 0 && own.password == ""; !fromFile && b.given[key] == "" {
			b.set(key, b.jaas(listener, mechanism, own, users))
		}
	}
}

// clients returns the accounts of KAFKA_CLIENT_USERS.
func (b *bitnami) clients() (users []account) {
	names, passwords := strings.FieldsFunc(b.variables["CLIENT_USERS"], isSeparator), strings.FieldsFunc(b.variables["CLIENT_PASSWORDS"], isSeparator)
	if len(names) == 0 && len(passwords) == 1 {
		names = []string{"user"}
	}
	if len(names) != len(passwords) {
		b.fail("environment variable KAFKA_CLIENT_PASSWORDS must have one password for each of KAFKA_CLIENT_USERS")
		return nil
	}
	for i, name := range names {
		users = append(users, account{name, passwords[i], "KAFKA_CLIENT_PASSWORDS"})
	}
	return users
}

// jaas returns the login configuration of a mechanism; it is empty for those without passwords.
func (b *bitnami) jaas(listener, mechanism string, own account, users []account) string {
	text := "org.apache.kafka.common.security.scram.ScramLoginModule required"
	if mechanism == "PLAIN" {
		text = "org.apache.kafka.common.security.plain.PlainLoginModule required"
	} else if !strings.HasPrefix(mechanism, "SCRAM-") {
		return ""
	}
	quote := func(s string) string { return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(s) + `"` }
	if own.name != "" {
		text += " username=" + quote(own.name) + " password=" + quote(own.password)
		users = append(slices.Clip(users), own)
	}
	if own.name != "" && own.password == "" || mechanism == "PLAIN" && len(users) == 0 {
		b.fail("listener %s uses %s: set %s, because Ottla has no default password", listener, mechanism, cmp.Or(own.variable, "KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS"))
	}
	for _, u := range users {
		if mechanism == "PLAIN" {
			text += " " + quote("user_"+u.name) + "=" + quote(u.password)
		}
	}
	return text + ";"
}

// addScramUsers notes credentials for the formatting of a new cluster.
func (b *bitnami) addScramUsers(mechanism string, users ...account) {
	for _, u := range users {
		if strings.Contains(u.password, ",") {
			b.fail("environment variable %s: a SCRAM password that is set this way cannot have a comma", u.variable)
		} else if c := fmt.Sprintf(`%s=[name="%s",password="%s"]`, mechanism, u.name, u.password); !slices.Contains(b.scram, c) {
			b.scram = append(b.scram, c)
		}
	}
}

// formatClusterID is the id with which a server formats its own directories; empty asks for a new one.
func (s settings) formatClusterID() string {
	if os.Getenv(containerVariable) == "true" {
		return cmp.Or(s.clusterID, os.Getenv("CLUSTER_ID"), imageClusterID)
	}
	return cmp.Or(s.clusterID, os.Getenv("CLUSTER_ID"))
}

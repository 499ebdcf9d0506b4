package sasl

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/user"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/jaas"
	"github.com/ottla-io/ottla/internal/security/refresh"
)

// Identity is the result of an authentication.
type Identity struct {
	User    string
	Token   bool      // a delegation token stood in for the user
	Expires time.Time // of the credential; zero if it does not expire
	// Recheck says why the credential has been revoked since the login. It is nil unless the metadata
	// holds the credential. Any goroutine may call it.
	Recheck func() error
	// IsReplaced reports whether a SCRAM user has got another password since the login. It is nil for other logins.
	IsReplaced func() bool
	// Credential is the SCRAM user or the token id that Recheck looks up.
	Credential string
}

// ServerStep takes the next message of a client. It returns the reply, nil if there is none, and the
// identity once the client has proven it.
// The step is not called again after an identity or an error.
type ServerStep func(message []byte) (reply []byte, id *Identity, err error)

// Server starts the server side of one authentication.
type Server func() ServerStep

// ClientStep takes the server's last reply, nil at first, and returns the next message, or nil
// when the authentication is complete. It may block on an identity provider.
type ClientStep = func(reply []byte) (message []byte, err error)

// Client starts the client side of one authentication with a host.
type Client func(host string) ClientStep

// Rejection is an error whose text the client may see. Other errors are only logged.
type Rejection string

func (r Rejection) Error() string { return string(r) }

const errOtherAuthorizationID Rejection = "Authentication failed: the authorization id must be empty or the same as the user name"

// maxClaimedUser is how many characters of a claimed user name are kept. The client chooses the name.
const maxClaimedUser = 100

// claimError is the error of a failed authentication, with the user name that the client claimed.
type claimError struct {
	error
	user string
}

func (e claimError) Unwrap() error { return e.error }

// withClaimedUser attaches a user name to err for ClaimedUser. It returns nil if err is nil.
func withClaimedUser(err error, user string) error {
	if err == nil {
		return nil
	}
	return claimError{err, fmt.Sprintf("%.*s", maxClaimedUser, user)}
}

// ClaimedUser returns the user name that the client claimed in the PLAIN or SCRAM authentication
// that failed with err, cut to maxClaimedUser characters. It returns "" if there is no such name.
func ClaimedUser(err error) string {
	claim, _ := errors.AsType[claimError](err)
	return claim.user
}

// ErrTransient marks a failed login that the client should repeat. Clients give up after
// SASL_AUTHENTICATION_FAILED, so the server closes the connection without a response.
var ErrTransient = errors.New("the client must log in again")

// Options configure one mechanism.
type Options struct {
	Mechanism   string
	Settings    config.View
	Modules     []jaas.Module
	Credentials Credentials // of a server
	Log         *slog.Logger
	Lease       *refresh.Lease // nil in a tool
	// Starting allows NewServer to wait for an identity provider.
	Starting bool
	// DynamicModules is set if Modules come from a dynamic setting.
	DynamicModules bool
	// CheckAWSHost fails for a host that must not get a login with AWS credentials. Nil refuses all.
	CheckAWSHost func(host string) error
}

// kafkaSecurity is the package of Kafka's built-in classes.
const kafkaSecurity = "org.apache.kafka.common.security."

// mechanism is an implementation, and the classes of Kafka that select it.
type mechanism struct {
	module   string
	handlers []string // callback handlers and logins
	server   func(Options, map[string]string) (Server, error)
	client   func(Options, map[string]string) (Client, error)
}

var mechanisms = map[string]mechanism{
	"PLAIN": plainMechanism, "SCRAM-SHA-256": scramMechanism, "SCRAM-SHA-512": scramMechanism,
	"OAUTHBEARER": oauthMechanism, "GSSAPI": gssapiMechanism, "AWS_MSK_IAM": iamMechanism,
}

// NewServer configures the server side of a mechanism.
func NewServer(o Options) (Server, error) {
	m, options, err := o.resolve("sasl.server.callback.handler.class")
	if err != nil {
		return nil, err
	}
	return m.server(o, options)
}

// NewClient configures the client side of a mechanism.
func NewClient(o Options) (Client, error) {
	m, options, err := o.resolve("sasl.client.callback.handler.class")
	if err != nil {
		return nil, err
	}
	return m.client(o, options)
}

// resolve finds the mechanism and the options of its login module, and refuses unknown classes.
func (o Options) resolve(handlerKey string) (mechanism, map[string]string, error) {
	m, ok := mechanisms[o.Mechanism]
	if !ok {
		return m, nil, fmt.Errorf("Ottla has only the SASL mechanisms %s", strings.Join(slices.Sorted(maps.Keys(mechanisms)), ", "))
	}
	builtIn := append([]string{
		kafkaSecurity + "authenticator.DefaultLogin", kafkaSecurity + "authenticator.SaslClientCallbackHandler",
		kafkaSecurity + "authenticator.AbstractLogin$DefaultLoginCallbackHandler",
	}, m.handlers...)
	for _, key := range []string{handlerKey, "sasl.login.class", "sasl.login.callback.handler.class"} {
		if err := o.Settings.CheckClass(key, builtIn...); err != nil {
			return m, nil, withRemedy(err, o.Settings.String(key))
		}
	}
	options := map[string]string{}
	for _, module := range slices.Backward(o.Modules) { // the first one wins
		if !slices.ContainsFunc(slices.Collect(maps.Values(mechanisms)), func(m mechanism) bool { return m.module == module.Class }) {
			return m, nil, fmt.Errorf("the login module is %s: Ottla cannot load Java classes", module.Class)
		}
		if module.Class == m.module {
			maps.Copy(options, module.Options)
		}
	}
	return m, options, nil
}

// password returns a client's user name and password. As in Kafka, the login module of another
// mechanism may supply them.
func (o Options) password(options map[string]string) (user, password string, err error) {
	for _, module := range o.Modules {
		if options["username"] == "" {
			options = module.Options
		}
	}
	if options["username"] == "" || options["password"] == "" {
		return "", "", fmt.Errorf(`the JAAS configuration for %s names no user: it is MODULE required username="…" password="…";`, o.Mechanism)
	}
	return options["username"], options["password"], nil
}

// LoginModules returns the modules of an inline JAAS configuration or, without one, those of the
// first of some sections that the JAAS file has. key names the inline setting in errors.
func LoginModules(key, inline string, sections ...string) ([]jaas.Module, error) {
	modules, err := readLoginModules(key, inline, sections)
	for _, m := range modules {
		err = cmp.Or(err, checkModuleAllowed(m.Class))
	}
	return modules, err
}

// checkModuleAllowed applies the JVM options with which an operator restricts login modules. As in
// Kafka, a list of allowed modules replaces that of the disallowed ones.
func checkModuleAllowed(class string) error {
	const allowed, disallowed = "org.apache.kafka.allowed.login.modules", "org.apache.kafka.disallowed.login.modules"
	isIn := func(list string) bool {
		return slices.ContainsFunc(strings.Split(list, ","), func(item string) bool { return config.Trim(item) == class })
	}
	if list, isSet := config.SystemProperty(allowed); isSet {
		if !isIn(list) {
			return fmt.Errorf("a login module of the JAAS configuration is not in the JVM option -D%s; add it there", allowed)
		}
		return nil
	}
	if list, _ := config.SystemProperty(disallowed); isIn(list) {
		return fmt.Errorf("login module %s is in the JVM option -D%s; remove it there", class, disallowed)
	}
	return nil
}

func readLoginModules(key, inline string, sections []string) ([]jaas.Module, error) {
	const property = "java.security.auth.login.config"
	if inline != "" {
		modules, err := jaas.ParseModules(inline)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		return modules, nil
	}
	path, ok := config.SystemProperty(property)
	if !ok {
		return nil, fmt.Errorf("there is no JAAS configuration: set %s, or -D%s=FILE in KAFKA_OPTS", key, property)
	}
	path = strings.TrimPrefix(strings.TrimPrefix(path, "="), "file:")
	text, err := config.ReadReferencedFile(path)
	if err == nil {
		text, err = config.DecodeText(text)
	}
	if err != nil {
		return nil, fmt.Errorf("read the JAAS file: %w", err)
	}
	all, err := jaas.ParseFile(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, name := range sections {
		if modules := all[name]; len(modules) > 0 {
			return modules, expandProperties(path, modules)
		}
	}
	return nil, fmt.Errorf("%s has no section %s, and %s is not set", path, strings.Join(sections, " or "), key)
}

var systemProperty = regexp.MustCompile(`\$\{\{.*?(?:\}\}|$)|\$\{[^}]*\}`)

// expandProperties replaces ${name} in the options of a JAAS file by Java system properties.
func expandProperties(path string, modules []jaas.Module) (err error) {
	for _, m := range modules {
		for key, value := range m.Options {
			m.Options[key] = systemProperty.ReplaceAllStringFunc(value, func(reference string) string {
				if strings.HasPrefix(reference, "${{") { // Java leaves it as it is
					return reference
				}
				v, ok := javaProperty(reference[2 : len(reference)-1])
				if !ok {
					err = fmt.Errorf("%s: option %s names a system property that KAFKA_OPTS does not set", path, key)
				}
				return v
			})
		}
	}
	return err
}

// javaProperty returns a system property of KAFKA_OPTS, or one that every JVM defines.
func javaProperty(name string) (value string, ok bool) {
	if value, ok = config.SystemProperty(name); ok {
		return value, true
	}
	switch name {
	case "user.name", "user.home":
		u, err := user.Current()
		if err != nil {
			return "", false
		}
		if name == "user.home" {
			return u.HomeDir, true
		}
		return u.Username, true
	case "user.dir":
		dir, err := os.Getwd()
		return dir, err == nil
	case "/", "file.separator":
		return string(os.PathSeparator), true
	case "path.separator":
		return string(os.PathListSeparator), true
	case "java.io.tmpdir":
		return os.TempDir(), true
	}
	return "", false
}

package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/security"
)

// link is an open client of a source.
type link struct {
	*source.Cluster
	security *security.Client
}

func (l *link) close() {
	l.Close()
	l.security.Close()
}

// explainClose adds the likely cause to the error of a connection that the source has closed, which is all that a
// listener does when it gets another protocol than its own.
func (l *link) explainClose(err error) error {
	if !errors.Is(err, io.EOF) && !errors.Is(err, rpc.ErrDisconnected) {
		return err
	}
	if l.security.ClientTLS("") != nil {
		return fmt.Errorf("%w; security.protocol must be that of the listener, which may have no TLS, or need SASL", err)
	}
	return fmt.Errorf("%w; if the listener needs SASL or TLS, set security.protocol", err)
}

// openLink resolves the client settings and loads the files that they name, in a background job.
func (s *Service) openLink(tk *task.Task, name string, def mirrorledger.Definition) (*link, error) {
	var clientID string
	client, err := task.Receive(tk, "source opened", func(done func(*security.Client, error)) {
		s.Env.Go("open mirror source", func() {
			properties, err := resolve(def.Client, s.Config)
			var client *security.Client
			if err == nil {
				client, err = security.OpenClient(properties, s.Config, s.logger.With("mirror", name))
			}
			clientID = cmp.Or(properties["client.id"], "ottla-mirror-"+name)
			done(client, withoutProvidedValues(err, def.Client, properties))
		})
	})
	if err != nil {
		return nil, fmt.Errorf("broker %d cannot use the source's client settings: %w", s.Config.NodeID, err)
	}
	return &link{security: client, Cluster: source.New(source.Options{
		Env: s.Env, Queue: s.queue, Dialer: rpc.Dialer{Security: client, AnyRelease: true}, Name: "source of mirror " + name,
		ClientID: clientID, Bootstrap: def.Source, ClusterID: def.ClusterID,
	})}, nil
}

// withoutProvidedValues hides the paths and URLs that a provider has supplied, which an error may quote. No error quotes a
// password, and replacing one would reveal it where it occurs in known text.
func withoutProvidedValues(err error, stored, resolved map[string]string) error {
	if err == nil {
		return nil
	}
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(resolved)), func(key string) bool {
		isQuoted := strings.HasSuffix(key, ".location") || strings.HasSuffix(key, ".url") || strings.HasSuffix(key, ".file")
		return !isQuoted || resolved[key] == stored[key] || config.Trim(resolved[key]) == ""
	})
	slices.SortStableFunc(keys, func(a, b string) int { return len(resolved[b]) - len(resolved[a]) })
	var pairs []string
	for _, key := range keys {
		pairs = append(pairs, config.Trim(resolved[key]), "(the provider's value of "+key+")")
	}
	return errors.New(strings.NewReplacer(pairs...).Replace(err.Error()))
}

// providerName is the only config provider of a broker that a mirror may use. The broker sends what it
// supplies to an address of the caller's choice, so a request must not declare providers of its own, nor
// reach those that hold the broker's secrets.
const providerName = "mirror"

var placeholder = regexp.MustCompile(`\$\{[^}:]*:[^}]*\}`)

// resolve replaces the placeholders in a source's client settings. It blocks as long as the provider does.
func resolve(client map[string]string, node *config.Node) (map[string]string, error) {
	const providers = "config.providers"
	entries := []config.Entry{{Key: providers, Value: providerName}}
	for _, e := range node.Originals() {
		if strings.HasPrefix(e.Key, providers+"."+providerName+".") {
			entries = append(entries, e)
		}
	}
	own := len(entries)
	if err := checkProviderIsBounded(client, entries); err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(client)) {
		if !strings.HasPrefix(key, providers) {
			entries = append(entries, config.Entry{Key: key, Value: client[key]})
		}
	}
	entries, problems := config.Resolve(entries)
	properties := map[string]string{}
	for _, e := range entries[own:] {
		properties[e.Key] = e.Value
		if slices.ContainsFunc(placeholder.FindAllString(client[e.Key], -1), func(text string) bool { return strings.Contains(e.Value, text) }) {
			problems = append(problems, fmt.Errorf("a placeholder in %s has no value; check its path and key, and declare its provider in --source-config; "+
				"for ${%s:...}, every broker's properties file must declare that provider, and allow the path", e.Key, providerName))
		}
	}
	return properties, errors.Join(problems...)
}

// checkProviderIsBounded fails if the client settings use a provider that may read any file or variable of the broker.
func checkProviderIsBounded(client map[string]string, provider []config.Entry) error {
	const prefix = "config.providers." + providerName
	settings := map[string]string{}
	for _, e := range provider {
		settings[e.Key] = config.Trim(e.Value)
	}
	var bound string
	switch strings.TrimPrefix(settings[prefix+".class"], "org.apache.kafka.common.config.provider.") {
	case "FileConfigProvider", "DirectoryConfigProvider":
		bound = prefix + ".param.allowed.paths"
	case "EnvVarConfigProvider":
		bound = prefix + ".param.allowlist.pattern"
	}
	isUsed := slices.ContainsFunc(slices.Collect(maps.Values(client)), func(value string) bool { return strings.Contains(value, "${"+providerName+":") })
	if isUsed && bound != "" && strings.Trim(settings[bound], ", ") == "" {
		return fmt.Errorf("%s is not set in its properties file, so a mirror could send any of its secrets to a source", bound)
	}
	return nil
}

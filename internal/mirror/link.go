package mirror

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/mirror/ledger"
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

// openLink resolves the client settings and loads the files that they name, in a background job.
func (s *Service) openLink(name string, def ledger.Definition, done func(*link, error)) {
	s.Env.Go("open mirror source", func() {
		properties, err := resolve(def.Client, s.Config)
		var client *security.Client
		if err == nil {
			client, err = security.OpenClient(properties, s.Config, s.logger.With("mirror", name))
		}
		s.queue.Post("source opened", func() {
			if err != nil {
				done(nil, fmt.Errorf("broker %d cannot use the source's client settings: %w", s.Config.NodeID, err))
				return
			}
			clientID := properties["client.id"]
			if clientID == "" {
				clientID = "ottla-mirror-" + name
			}
			done(&link{security: client, Cluster: source.New(source.Options{
				Env: s.Env, Queue: s.queue, Dialer: rpc.Dialer{Security: client, AnyRelease: true}, Name: "source of mirror " + name,
				ClientID: clientID, Bootstrap: def.Source, ClusterID: def.ClusterID,
			})}, nil)
		})
	})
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
			problems = append(problems, fmt.Errorf("a placeholder in %s has no value; declare its provider in --source-config, "+
				"or use ${%s:...} and declare the provider %[2]s in every broker's properties file", e.Key, providerName))
		}
	}
	return properties, errors.Join(problems...)
}

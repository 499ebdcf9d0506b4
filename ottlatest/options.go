package ottlatest

import (
	"fmt"
	"log/slog"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/console"
)

// Option configures the cluster that [Start] or [New] starts.
type Option func(*options)

type options struct {
	brokers, controllers int
	inMemory             bool
	topics               []topic
	settings             []cluster.Setting
	security             cluster.Security
	acls                 []acl.Binding
	level                slog.Level
}

type topic struct {
	name       string
	partitions int
	settings   map[string]string
}

func newOptions(opts []Option) (options, error) {
	o := options{brokers: 1, level: slog.LevelWarn, settings: cluster.TestSettings()}
	for _, opt := range opts {
		opt(&o)
	}
	if o.controllers == 0 && o.brokers > 1 {
		o.controllers = 1
	}
	for _, s := range o.settings {
		if o.inMemory && s.Value != "" && (s.Key == "ottla.http.listener" || s.Key == console.ListenerKey) {
			return o, fmt.Errorf("the setting %s needs a port; remove it or the option InMemory", s.Key)
		}
	}
	return o, nil
}

// Brokers starts n brokers, with the IDs 1 to n. The default is 1.
func Brokers(n int) Option { return func(o *options) { o.brokers = n } }

// Controllers starts n dedicated controllers, with IDs from 101. By default, a single broker is its
// own controller, and several brokers get one dedicated controller.
func Controllers(n int) Option { return func(o *options) { o.controllers = n } }

// InMemory replaces TCP with a network inside the process, so the cluster opens no port. Clients
// must connect through [Cluster.DialContext]. The option is required inside a [testing/synctest]
// bubble, and also works outside. The nodes still write to a temporary directory.
func InMemory() Option { return func(o *options) { o.inMemory = true } }

// Topic creates a topic at startup, with up to three replicas.
func Topic(name string, partitions int) Option { return TopicWith(name, partitions, nil) }

// TopicWith is like [Topic], with topic settings such as "cleanup.policy".
func TopicWith(name string, partitions int, settings map[string]string) Option {
	return func(o *options) { o.topics = append(o.topics, topic{name, partitions, settings}) }
}

// Setting sets a key of server.properties on all nodes, such as ("min.insync.replicas", "2").
func Setting(key, value string) Option {
	return func(o *options) { o.settings = append(o.settings, cluster.Setting{Key: key, Value: value}) }
}

// LogLevel sets the lowest level that the nodes log to the test's output. The default is
// [slog.LevelWarn], at which a node names the mistakes of clients and settings.
func LogLevel(level slog.Level) Option { return func(o *options) { o.level = level } }

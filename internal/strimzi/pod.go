package strimzi

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata"
)

// ConfigDir is where the operator mounts a node's ConfigMap.
const ConfigDir = "/opt/kafka/custom-config"

const (
	metricsListener = ":9404"
	lagSetting      = "ottla.metrics.max.group.offsets"
	jmxReporter     = "org.apache.kafka.common.metrics.JmxReporter"
)

// Pod is a node as the operator configured it.
type Pod struct {
	Path      string // of server.config
	Text      []byte
	Overrides []config.Entry // Ottla's settings in place of Strimzi's metrics plugins
	ClusterID string
	Release   metadata.Version
	Ignored   []string // inputs that have no effect

	api   *API
	agent map[string]string
}

// ReadPod reads the files in dir. It refuses a configuration that needs a Java plugin.
func ReadPod(dir string, api *API) (*Pod, error) {
	files := map[string][]byte{}
	for _, name := range []string{"server.config", "cluster.id", "metadata.version"} {
		var err error
		if files[name], err = config.ReadReferencedFile(filepath.Join(dir, name)); err != nil {
			return nil, fmt.Errorf("%w; use a Strimzi operator that mounts %s in %s", err, name, dir)
		}
	}
	p := &Pod{Path: filepath.Join(dir, "server.config"), Text: files["server.config"], api: api}
	p.ClusterID = strings.TrimSpace(string(files["cluster.id"]))
	var err error
	if p.Release, err = metadata.ParseVersion(strings.TrimSpace(string(files["metadata.version"]))); err != nil {
		return nil, fmt.Errorf("%s/metadata.version: %w; correct spec.kafka.metadataVersion", dir, err)
	}
	if p.agent, err = agentSettings(filepath.Join(dir, "agent.config")); err != nil {
		return nil, err
	}
	settings, err := parse(p.Path, p.Text)
	if err != nil {
		return nil, err
	}
	if err := refusePlugins(settings); err != nil {
		return nil, err
	}
	if _, err := config.ReadReferencedFile(filepath.Join(dir, "log4j2.properties")); err == nil {
		p.Ignored = append(p.Ignored, "log4j2.properties")
	}
	p.replaceMetricsPlugins(settings)
	return p, nil
}

// agentSettings reads agent.config. The operator's releases up to 1.2.0 mount no such file: their
// agent always uses mutual TLS, with Secrets that are named after the cluster and the pod, in the
// service account's namespace.
func agentSettings(path string) (map[string]string, error) {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		text, err := config.ReadReferencedFile(path)
		if err != nil {
			return nil, err
		}
		return parse(path, text)
	}
	cluster, pod := os.Getenv("KAFKA_CLUSTER_NAME"), os.Getenv("HOSTNAME")
	if pod == "" {
		pod, _ = os.Hostname() // checked below
	}
	if cluster == "" || pod == "" {
		return nil, fmt.Errorf("%s does not exist, and KAFKA_CLUSTER_NAME or HOSTNAME is not set, "+
			"so the agent's Secrets are unknown; use Strimzi 1.0.0 or later", path)
	}
	return map[string]string{"sslTrustStoreSecretName": cluster + "-cluster-ca-cert", "sslKeyStoreSecretName": pod}, nil
}

func parse(path string, text []byte) (map[string]string, error) {
	entries, problems := config.ParseProperties(path, text)
	settings := map[string]string{}
	for _, e := range entries {
		settings[e.Key] = config.Trim(e.Value)
	}
	return settings, errors.Join(problems...)
}

// refusePlugins covers the plugins that a node would otherwise only warn about. The operator
// relies on them: Cruise Control would wait for metrics, and quotas would not protect the disks.
func refusePlugins(settings map[string]string) error {
	if os.Getenv("STRIMZI_JMX_ENABLED") == "true" {
		return errors.New("STRIMZI_JMX_ENABLED is true, but Ottla has no JMX; remove spec.kafka.jmxOptions")
	}
	for _, plugin := range []struct{ key, remedy string }{
		{"metric.reporters", "remove spec.cruiseControl, or the reporter from spec.kafka.config"},
		{"kafka.metrics.reporters", "remove the reporter from spec.kafka.config"},
		{"client.quota.callback.class", "remove spec.kafka.quotas, or use its type kafka"},
	} {
		for class := range strings.SplitSeq(settings[plugin.key], ",") {
			if class = config.Trim(class); class != "" && class != jmxReporter && !strings.HasPrefix(class, "io.strimzi.kafka.metrics.") {
				return fmt.Errorf("%s names the Java plugin %s, which Ottla cannot load; %s", plugin.key, class, plugin.remedy)
			}
		}
	}
	return nil
}

// replaceMetricsPlugins serves Ottla's metrics on the port of the JMX exporter or of Strimzi's
// metrics reporter. It leaves consumer lag to the operator's Kafka Exporter, which serves it under the
// same names, so that the dashboards would count it twice.
func (p *Pod) replaceMetricsPlugins(settings map[string]string) {
	exporter := os.Getenv("KAFKA_JMX_EXPORTER_ENABLED") == "true"
	if exporter {
		p.Ignored = append(p.Ignored, "metrics-config.json")
	}
	reporter := settings["prometheus.metrics.reporter.listener.enable"] == "true"
	if _, given := settings["ottla.http.listener"]; !given && (exporter || reporter) {
		p.Overrides = append(p.Overrides, config.Entry{Key: "ottla.http.listener", Value: metricsListener, File: "Strimzi's metrics port"})
	}
	if _, given := settings[lagSetting]; !given && (exporter || reporter) {
		p.Overrides = append(p.Overrides, config.Entry{Key: lagSetting, Value: "0", File: "Strimzi's metrics port"})
	}
}

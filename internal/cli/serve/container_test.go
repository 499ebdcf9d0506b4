package serve

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
)

// inContainer adapts the built-in configuration in a root with the given files.
func inContainer(t *testing.T, files map[string]string, variables ...string) (settings, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv(containerVariable, "true")
	s := settings{text: []byte(defaultProperties), ownDefaults: true}
	if err := s.readEnvironment(variables, "."); err != nil {
		return s, err
	}
	err := s.adaptToContainer(".")
	return s, err
}

func TestContainerSettings(t *testing.T) {
	t.Setenv("KAFKA_LOG4J_ROOT_LOGLEVEL", "WARN")
	t.Setenv("KAFKA_LOG4J_LOGGERS", "kafka.producer=INFO,kafka.network=DEBUG")
	type files = map[string]string
	for _, c := range []struct {
		files               files
		variable, key, want string
	}{
		{nil, "", "listeners", "PLAINTEXT://:9092,CONTROLLER://localhost:9093"},
		{nil, "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://[::1]:19092", "listeners", "PLAINTEXT://:19092,CONTROLLER://localhost:9093"},
		{nil, "", "ottla.log.levels", "kafka.network=DEBUG,root=WARN"},
		{nil, "", "log.dir", containerData},
		{nil, "KAFKA_LOG_DIRS=", "log.dir", containerData},
		{nil, "KAFKA_LISTENERS=", "listeners", "PLAINTEXT://:9092,CONTROLLER://localhost:9093"},
		{nil, "KAFKA_ADVERTISED_LISTENERS=", "advertised.listeners", "PLAINTEXT://localhost:9092"},
		{nil, "KAFKA_SSL_KEYSTORE_FILENAME=", "ssl.keystore.location", ""},
		{nil, "KAFKA_SSL_KEY_CREDENTIALS=", "ssl.key.password", ""},
		{nil, "KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM=", "ssl.endpoint.identification.algorithm", ""},
		{files{mountedProperties: "\n"}, "", "listeners", "PLAINTEXT://:9092,CONTROLLER://localhost:9093"},
		{nil, "KAFKA_LOG_DIR=/data", "log.dir", "/data"},
		{files{"tmp/kafka-logs/meta.properties": ""}, "", "log.dir", "tmp/kafka-logs"},
		{files{"tmp/kafka-logs/x": "", containerData + "/meta.properties": ""}, "", "log.dir", containerData},
		{files{mountedProperties: defaultProperties}, "", "log.dir", defaultDir},
		{files{mountedProperties: defaultProperties + "num.partitions=2"}, "KAFKA_NUM_PARTITIONS=3", "num.partitions", "3"},
		{nil, "KAFKA_SSL_TRUSTSTORE_FILENAME=ca.jks", "ssl.truststore.location", secretsDir + "/ca.jks"},
		{files{secretsDir + "/key": "pass word\r\n"}, "KAFKA_SSL_KEY_CREDENTIALS=key", "ssl.key.password", "pass word"},
	} {
		s, err := inContainer(t, c.files, c.variable)
		if err != nil {
			t.Fatal(err)
		}
		cfg, err := config.Load(s.path, s.text, s.more...)
		if err != nil {
			t.Fatal(err)
		}
		if got := cfg.String(c.key); got != c.want || len(cfg.Unknown) > 0 || !slices.Equal(s.ignoredLevels, []string{"kafka.producer=INFO"}) {
			t.Errorf("%+v: got %q, unknown keys %v, ignored levels %v", c, got, cfg.Unknown, s.ignoredLevels)
		}
	}
}

func TestMountedFileIsNotTheBuiltInQuorum(t *testing.T) {
	if s, err := inContainer(t, map[string]string{mountedProperties: "node.id=1"}); err != nil || s.builtInQuorum() {
		t.Errorf("the node would found a quorum (error: %v)", err)
	}
}

func TestMissingCredentialsFile(t *testing.T) {
	_, err := inContainer(t, nil, "KAFKA_SSL_KEY_CREDENTIALS=hunter2", "KAFKA_ADVERTISED_LISTENERS=SSL://kafka:9092")
	if err == nil || !strings.Contains(err.Error(), "KAFKA_SSL_KEY_CREDENTIALS") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v", err)
	}
}

func TestCredentialsFileIsNotNeededWithoutTLS(t *testing.T) {
	s, err := inContainer(t, nil, "KAFKA_SSL_KEY_CREDENTIALS=absent")
	if err != nil {
		t.Fatal(err)
	}
	if cfg, err := config.Load(s.path, s.text, s.more...); err != nil || len(cfg.Unknown) != 1 {
		t.Errorf("want a warning about the variable; got %v", err)
	}
}

func TestFileInSecretsOverridesTheSettingsOwnVariable(t *testing.T) {
	for advertised, want := range map[string]string{"SSL://kafka:9092": secretsDir + "/a.jks", "TLS://kafka:9092": "/b.jks"} {
		s, err := inContainer(t, nil, "KAFKA_ADVERTISED_LISTENERS="+advertised, "KAFKA_SSL_KEYSTORE_FILENAME=a.jks", "KAFKA_SSL_KEYSTORE_LOCATION=/b.jks")
		if text := string(formatProperties(s.more)); err != nil || !strings.Contains(text, "ssl.keystore.location="+want+"\n") {
			t.Errorf("%s: got %v and\n%s", advertised, err, text)
		}
	}
}

func TestEmptyClusterIDIsTheImages(t *testing.T) {
	t.Setenv("CLUSTER_ID", "")
	for isContainer, want := range map[string]string{"true": "5L6g3nShT-eMCtK--X86sw", "": ""} {
		t.Setenv(containerVariable, isContainer)
		if got := (settings{}).formatClusterID(); got != want {
			t.Errorf("%s=%s: got %q, want %q", containerVariable, isContainer, got, want)
		}
	}
}

func TestInitScriptsAreNamed(t *testing.T) {
	s, err := inContainer(t, map[string]string{initScriptsDir + "/topics.sh": "", initScriptsDir + "/..data": ""})
	if want := initScriptsDir + "/topics.sh"; err != nil || len(s.ignoredScripts) != 1 || s.ignoredScripts[0] != want {
		t.Errorf("got %q, %v; want %s", s.ignoredScripts, err, want)
	}
}

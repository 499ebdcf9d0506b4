package serve

import (
	"bytes"
	"encoding/pem"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
)

func loadDefaults(t *testing.T, more ...config.Entry) *config.Node {
	t.Helper()
	cfg, err := config.Load("", []byte(defaultProperties), more...)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestOnlyANodesFilesKeepADirectoryFromBeingFormatted(t *testing.T) {
	for name, want := range map[string]bool{
		".gitkeep": false, ".DS_Store": false, "Thumbs.db": false, "README.md": false, ".snapshot/": false, "lost+found/": false,
		"meta.properties": true, "replication-offset-checkpoint": true, "bootstrap.checkpoint": true, "ottla-journal": true,
		"orders-0/": true, ".hidden-0/": true, "__cluster_metadata-0/": true, "kafka-logs/": true,
	} {
		dir := t.TempDir()
		create := func(path string) error { return os.WriteFile(path, nil, 0o600) }
		if strings.HasSuffix(name, "/") {
			create = func(path string) error { return os.Mkdir(path, 0o700) }
		}
		if err := create(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
		if entries, err := os.ReadDir(dir); err != nil || holdsData(entries[0]) != want {
			t.Errorf("%s must count as data: %t; %v", name, want, err)
		}
	}
}

func TestDevelopmentNodeKeepsAMinimalReserve(t *testing.T) {
	if got := loadDefaults(t).Long("ottla.log.disk.reserve.bytes"); got < 0 || got > 8<<20 {
		t.Errorf("the reserve is %d", got)
	}
}

func TestBitnamiAliasesWin(t *testing.T) {
	for _, c := range []struct{ variables, key, want string }{
		{"KAFKA_NODE_ID=7", "node.id", "7"},
		{"KAFKA_MAX_MESSAGE_BYTES=1 KAFKA_CFG_MESSAGE_MAX_BYTES=2", "message.max.bytes", "1"},
		{"KAFKA_MAX_MESSAGE_BYTES=1 KAFKA_MESSAGE_MAX_BYTES=3", "message.max.bytes", "3"},
		{"KAFKA_LOGS_DIRS=/data", "log.dirs", "/data"},
		{"KAFKA_MIN_INSYNC_REPLICAS=1 KAFKA_CFG_MIN_INSYNC_REPLICAS=2", "min.insync.replicas", "2"}, // no alias
	} {
		var s settings
		if err := s.readEnvironment(bitnamiNode("PLAINTEXT", strings.Fields(c.variables)...), t.TempDir()); err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, e := range s.more {
			if e.Key == c.key {
				got = e.Value
			}
		}
		if got != c.want {
			t.Errorf("%s: %s is %q, want %q", c.variables, c.key, got, c.want)
		}
	}
}

func TestStoreWithAPrivateAuthority(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	defer server.Close()
	authority := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := loadDefaults(t, config.Entry{Key: "remote.log.storage.system.enable", Value: "true"},
		config.Entry{Key: "ottla.remote.storage.url", Value: "s3://bucket"}, config.Entry{Key: "rsm.config.storage.s3.endpoint.url", Value: server.URL})
	log := slog.New(slog.DiscardHandler)
	upload := func(javaOptions, certFile string) error {
		t.Setenv("KAFKA_OPTS", javaOptions)
		t.Setenv("SSL_CERT_FILE", certFile)
		authorities, err := storeAuthorities(cfg, log)
		if err != nil {
			return err
		}
		store, err := real.New(real.Options{Logger: log, StoreAuthorities: authorities}).OpenObjectStore(env.ObjectStoreOptions{
			Bucket: "bucket", Region: "r", Endpoint: server.URL,
			Credentials: func() (env.ObjectCredentials, error) {
				return env.ObjectCredentials{AccessKeyID: "id", SecretAccessKey: "secret"}, nil
			},
		})
		if err != nil {
			return err
		}
		defer store.Close()
		result := make(chan error, 1)
		store.Put("key", io.NewSectionReader(bytes.NewReader([]byte("x")), 0, 1), func(err error) { result <- err })
		return <-result
	}
	const options = "-Djavax.net.ssl.trustStoreType=PEM -Djavax.net.ssl.trustStore="
	if err := upload("", ""); err == nil {
		t.Error("an unknown authority is trusted")
	}
	if err := upload(options+authority, ""); err != nil {
		t.Errorf("with the JVM's trust store: %v", err)
	}
	if err := upload(options+authority+".missing", ""); err == nil || !strings.Contains(err.Error(), "KAFKA_OPTS") {
		t.Errorf("with a missing trust store: %v", err)
	}
	if err := upload("", authority); err != nil {
		t.Errorf("with SSL_CERT_FILE: %v", err)
	}
}

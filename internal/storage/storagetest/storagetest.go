package storagetest

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
)

// RealFS returns the operating system's file system.
func RealFS() env.FS { return real.New(real.Options{}).FS() }

// FuzzFile fuzzes read with a file of the given name in a temporary directory.
func FuzzFile(f *testing.F, name string, seeds []string, read func(t *testing.T, fsys env.FS, dir string, data []byte)) {
	for _, s := range seeds {
		f.Add([]byte(s))
	}
	fsys := RealFS()
	f.Fuzz(func(t *testing.T, data []byte) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o644); err != nil { //nolint:forbidigo // a test fixture
			t.Fatal(err)
		}
		read(t, fsys, dir, data)
	})
}

// NodeSettings returns the settings of a minimal broker that deletes files without delay.
func NodeSettings(t testing.TB) *config.Node {
	t.Helper()
	entries, _ := config.ParseProperties("", []byte("process.roles=broker\nnode.id=1\n"+
		"controller.quorum.bootstrap.servers=a:1\ncontroller.listener.names=C\nlog.segment.delete.delay.ms=0\n"))
	n, err := config.New(entries)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TopicSettings gives every topic the node's defaults.
func TopicSettings(n *config.Node) func(string) config.Topic {
	return func(string) config.Topic { return config.Topic{Layers: config.Layers{Node: n}} }
}

// RunsBenchmarks reports whether the test binary was started with -bench. A TestMain then leaves out checks that cost time.
func RunsBenchmarks() bool {
	flag.Parse()
	return flag.Lookup("test.bench").Value.String() != ""
}

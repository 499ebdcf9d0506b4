package format

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
)

func TestDirectoriesFromZooKeeper(t *testing.T) {
	broker := &metadata.RegisterBrokerRecord{BrokerId: 1}
	state := func(s int8) metadata.Record { return &metadata.ZkMigrationStateRecord{ZkMigrationState: s} }
	for _, c := range []struct {
		name    string
		records []metadata.Record
		want    string
	}{
		{"ZooKeeper mode", nil, "broker in ZooKeeper mode"},
		{"waiting for brokers", []metadata.Record{state(2)}, "not finalized"},
		{"writing to both", []metadata.Record{state(2), broker, state(1)}, "not finalized"},
		{"finalized", []metadata.Record{state(2), broker, state(1), state(3)}, ""},
		{"finalized, after a snapshot of Kafka 4", []metadata.Record{broker}, ""},
	} {
		dir, e := t.TempDir(), real.New(real.Options{})
		cfg, err := config.Load("", []byte("process.roles=broker\nnode.id=1\ncontroller.listener.names=C\ncontroller.quorum.voters=2@localhost:1"),
			config.Entry{Key: "log.dirs", Value: dir})
		if err = errors.Join(err, os.Mkdir(filepath.Join(dir, "orders-0"), 0o755),
			os.WriteFile(filepath.Join(dir, "meta.properties"), []byte("version=0\nbroker.id=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAAQ\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
		var records []metadata.Versioned
		for _, r := range c.records {
			records = append(records, metadata.Versioned{Record: r})
		}
		if records != nil {
			if err := errors.Join(os.Mkdir(raftlog.Dir(dir), 0o755), snapshot.WriteBootstrap(e.FS(), raftlog.Dir(dir), snapshot.Header{}, records, 0)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := Inspect(e.FS(), cfg); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

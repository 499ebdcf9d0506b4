package format

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestAPartitionOfATieredTopicIsRefused(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	topic := &metadata.TopicRecord{Name: "t", TopicId: uuid.UUID{7}}
	tiered := func(value string) metadata.Record {
		return &metadata.ConfigRecord{ResourceType: 2, ResourceName: "t", Name: "remote.storage.enable", Value: &value}
	}
	for name, c := range map[string]struct {
		inSnapshot, inLog metadata.Record
		partition         string
		want              error
	}{
		"in the snapshot":  {tiered("true"), &metadata.NoOpRecord{}, "t-0", storage.ErrTiered},
		"in the log":       {tiered("false"), tiered("True"), "t-3", storage.ErrTiered},
		"turned off":       {tiered("true"), tiered("false"), "t-0", nil},
		"deleted":          {tiered("true"), &metadata.RemoveTopicRecord{TopicId: topic.TopicId}, "t-0", nil},
		"on other brokers": {tiered("true"), &metadata.NoOpRecord{}, "t-1-0", nil},
	} {
		e, dir := real.New(real.Options{}), t.TempDir()
		cfg, err := config.Load("", []byte("process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\n"+
			"controller.quorum.bootstrap.servers=localhost:9093\nlog.dirs="+dir))
		must(err)
		_, err = Format(e.FS(), e.Rand(), Options{Config: cfg, ClusterID: "c"})
		must(err)
		must(snapshot.WriteBootstrap(e.FS(), raftlog.Dir(dir), snapshot.Header{}, []metadata.Versioned{{Record: topic}, {Record: c.inSnapshot}}, 0))
		value, err := metadata.AppendRecord(nil, c.inLog, 0)
		must(err)
		b := record.NewBuilder(0, record.None)
		b.Append(0, nil, value)
		batch, err := b.Build()
		must(err)
		must(os.WriteFile(filepath.Join(raftlog.Dir(dir), "00000000000000000000.log"), batch, 0o644))
		must(os.Mkdir(filepath.Join(dir, c.partition), 0o755))
		if _, err := Verify(e, cfg); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

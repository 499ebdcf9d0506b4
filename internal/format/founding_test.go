package format

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
)

func joiningController(t *testing.T, more string) *config.Node {
	t.Helper()
	cfg, err := config.Load("test", []byte("process.roles=controller\nnode.id=1\nlisteners=C://a:1\ncontroller.listener.names=C\n"+
		"listener.security.protocol.map=C:PLAINTEXT\ncontroller.quorum.bootstrap.servers=a:1,b:1,c:1\ncontroller.quorum.auto.join.enable=true\n"+
		"log.dirs="+t.TempDir()+"\n"+more))
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestOnlyTheFirstControllerCanFound(t *testing.T) {
	for line, want := range map[string]string{
		"": "[b:1 c:1] true <nil>",
		"controller.quorum.bootstrap.servers=b:1,A:1": "[b:1] false <nil>",
		"controller.quorum.bootstrap.servers=a:2,b:1": "[a:2 b:1] false <nil>",
		"controller.quorum.bootstrap.servers=a:1,a:1": "[] true <nil>",
		"controller.quorum.auto.join.enable=false":    "only one of them would vote",
	} {
		others, isFirst, err := OtherControllers(joiningController(t, line))
		if got := fmt.Sprint(others, isFirst, err); !strings.Contains(got, want) {
			t.Errorf("%s: %s", line, got)
		}
	}
}

func TestAnUndecidedControllerDecidesOnce(t *testing.T) {
	world := real.New(real.Options{})
	fsys := world.FS()
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	format := func(o Options) {
		t.Helper()
		o.ClusterID = "AAAAAAAAAAAAAAAAAAAAAQ"
		_, err := Format(fsys, world.Rand(), o)
		ok(err)
		if IsUndecided(fsys, o.Config) != o.Undecided {
			t.Fatalf("undecided: want %t", o.Undecided)
		}
	}
	for _, founds := range []bool{true, false} {
		cfg := joiningController(t, "")
		format(Options{Config: cfg, Undecided: true, Standalone: !founds, NoInitialControllers: founds})
		dirs, err := Inspect(fsys, cfg)
		ok(err)
		ok(dirs.Decide(fsys, cfg, founds))
		r, err := snapshot.Open(fsys, raftlog.Dir(cfg.MetadataLogDir), snapshot.BootstrapID)
		ok(err)
		if r.Header().Voters.IsOnlyVoter(soleVoter(cfg, dirs.MetadataID()).Key) != founds || IsUndecided(fsys, cfg) {
			t.Errorf("founds=%t: the voters are %v", founds, r.Header().Voters)
		}
		ok(r.Close())
	}

	interrupted := joiningController(t, "")
	format(Options{Config: interrupted, Undecided: true, Standalone: true})
	ok(os.Remove(filepath.Join(interrupted.MetadataLogDir, "meta.properties")))
	if HasData(fsys, interrupted) {
		t.Error("an interrupted format counts as data")
	}
	format(Options{Config: interrupted, NoInitialControllers: true})

	usedByKafka := joiningController(t, "")
	format(Options{Config: usedByKafka, Undecided: true, Standalone: true})
	election := quorumstate.Initial
	election.Epoch = 1
	ok(quorumstate.Write(fsys, raftlog.Dir(usedByKafka.MetadataLogDir), election, 1, nil))
	if IsUndecided(fsys, usedByKafka) {
		t.Error("the mark counts after an election")
	}
}

func TestWhatProvesThatAClusterExists(t *testing.T) {
	fsys := real.New(real.Options{}).FS()
	metadataLog := raftlog.Dir("")
	for file, isData := range map[string]bool{
		filepath.Join(metadataLog, "00000000000000000000.log"):           true,
		snapshot.Path(metadataLog, snapshot.ID{EndOffset: 90, Epoch: 2}): true,
		"orders-0/00000000000000000000.log":                              true,
		"__consumer_offsets-7/partition.metadata":                        true,
		snapshot.Path(metadataLog, snapshot.BootstrapID):                 false,
		filepath.Join(metadataLog, undecidedFile):                        false,
		"lost+found/1": false,
	} {
		for place := range 2 {
			dirs := []string{t.TempDir(), t.TempDir()}
			cfg := joiningController(t, "log.dirs="+strings.Join(dirs, ",")+"\nprocess.roles=broker,controller\nlisteners=C://a:1,PLAINTEXT://a:2\n"+
				"listener.security.protocol.map=C:PLAINTEXT,PLAINTEXT:PLAINTEXT")
			path := filepath.Join(dirs[place], file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o644)); err != nil {
				t.Fatal(err)
			}
			_, err := Unformatted(fsys, cfg, "AAAAAAAAAAAAAAAAAAAAAQ")
			if HasData(fsys, cfg) != isData || (isData && err == nil) {
				t.Errorf("%s in directory %d counts as data: %t; a format over it: %v", file, place, HasData(fsys, cfg), err)
			}
		}
	}
}

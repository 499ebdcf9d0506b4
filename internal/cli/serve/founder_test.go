package serve

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
)

func TestOnlyAControllerThatNamesItselfFoundsAQuorum(t *testing.T) {
	const (
		founds, joins = "standalone=true joins=false <nil>", "standalone=false joins=true <nil>"
		asks          = "standalone=false joins=false <nil>"
		autoJoin      = " controller.quorum.auto.join.enable=true"
		servers       = " controller.quorum.bootstrap.servers="
		otherPorts    = "listeners=PLAINTEXT://localhost:19092,CONTROLLER://localhost:19093"
		wildcard      = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093"
		named         = wildcard + " advertised.listeners=PLAINTEXT://c2:9092,CONTROLLER://c2:9093"
	)
	for _, c := range []struct{ overrides, clusterID, want string }{
		{"", "", founds},
		{otherPorts, "", founds},
		{servers + "127.0.0.1:9093", "id", founds},
		{wildcard + servers + "this-host:9093", "", founds},
		{named + servers + "c2:9093", "id", founds},
		{wildcard + " advertised.listeners=PLAINTEXT://kafka:9092" + servers + "kafka:9093", "", founds},
		{wildcard + " advertised.listeners=PLAINTEXT://192.0.2.77:9092" + servers + "192.0.2.77:9093", "id", "does not tell"},
		{wildcard + " advertised.listeners=PLAINTEXT://127.0.0.2:9092" + servers + "127.0.0.2:9093", "id", founds},
		{named + servers + "c1:9093", "id", joins},
		{otherPorts + servers + "localhost:9093", "id", joins},
		{otherPorts + " node.id=2", "id", joins},
		{named + servers + "c1:9093", "", "set CLUSTER_ID"},
		{wildcard + servers + "c1:9093", "id", "does not tell"},
		{named + servers + "c1:9093,c2:9093", "id", "auto.join.enable=true"},
		{wildcard + autoJoin + servers + "c1:9093,c2:9093", "id", "into advertised.listeners"},
		{named + autoJoin + servers + "c1:9093,c2:9093", "id", asks},
		{named + autoJoin + servers + "c1:9093,c2:9093", "", "set CLUSTER_ID"},
		{named + autoJoin + servers + "c1:9093,c3:9093", "id", joins},
	} {
		s := settings{text: []byte(defaultProperties)}
		for o := range strings.FieldsSeq(c.overrides) {
			key, value, _ := strings.Cut(o, "=")
			s.more = append(s.more, config.Entry{Key: key, Value: value})
		}
		cfg, err := config.Load("", s.text, s.more...)
		if err != nil {
			t.Fatal(err)
		}
		o, err := selfFormatOptions(cfg, s, c.clusterID, "this-host")
		if got := fmt.Sprintf("standalone=%t joins=%t %v", o.Standalone, o.NoInitialControllers, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", c.overrides, got, c.want)
		}
	}
}

func TestANewVolumeIsFormatted(t *testing.T) {
	for names, want := range map[string]bool{"lost+found": true, "lost+found orders-0": false} {
		dir := t.TempDir()
		for name := range strings.FieldsSeq(names) {
			if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		addrs, err := real.FreeAddrs(2)
		if err != nil {
			t.Fatal(err)
		}
		s := settings{text: []byte(defaultProperties), more: []config.Entry{
			{Key: "log.dirs", Value: dir}, {Key: "listeners", Value: "PLAINTEXT://" + addrs[0] + ",CONTROLLER://" + addrs[1]},
		}}
		cfg, err := config.Load("", s.text, s.more...)
		if err != nil {
			t.Fatal(err)
		}
		log := slog.New(slog.DiscardHandler)
		if err := formatDefaults(real.New(real.Options{Logger: log}), cfg, s, log); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(dir, "meta.properties")); (err == nil) != want {
			t.Errorf("with %s: formatted is %t, want %t", names, err == nil, want)
		}
	}
}

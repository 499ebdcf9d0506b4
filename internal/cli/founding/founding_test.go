package founding

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

func response(top, code int16, epoch int32) *protocol.FetchResponse {
	p := protocol.NewFetchResponsePartitionData()
	p.ErrorCode, p.CurrentLeader.LeaderEpoch = code, epoch
	r := protocol.NewFetchResponse()
	r.ErrorCode = top
	r.Responses = []protocol.FetchResponseFetchableTopicResponse{{Partitions: []protocol.FetchResponsePartitionData{p}}}
	return r
}

func TestOnlyAnEpochOfZeroFromEverybodyAllowsFounding(t *testing.T) {
	fresh := answer{address: "fresh"}
	for name, c := range map[string]struct {
		response     *protocol.FetchResponse
		founds, join bool
	}{
		"no election":     {response(0, kerr.NotLeaderOrFollower.Code, 0), true, false},
		"an election":     {response(0, kerr.FencedLeaderEpoch.Code, 3), false, true},
		"no epoch":        {response(0, kerr.NotLeaderOrFollower.Code, -1), false, false},
		"a broker":        {response(0, kerr.UnknownTopicId.Code, 0), false, false},
		"another cluster": {response(kerr.InconsistentClusterId.Code, 0, 0), false, false},
		"no rights":       {response(kerr.ClusterAuthorizationFailed.Code, kerr.NotLeaderOrFollower.Code, 0), false, false},
		"no partition":    {protocol.NewFetchResponse(), false, false},
	} {
		other := answer{address: "other"}
		other.epoch, other.err = epochIn(c.response)
		all := answers{fresh, other}
		if all.allowFounding() != c.founds || (all.witness() == "other") != c.join {
			t.Errorf("%s: founds %t, witness %q", name, all.allowFounding(), all.witness())
		}
	}
	if (answers{}).allowFounding() || (answers{fresh, {err: errors.New("refused")}}).allowFounding() {
		t.Error("silence allows founding")
	}
}

func TestMounts(t *testing.T) {
	root := resolve(t.TempDir())
	for name, text := range map[string]string{
		"proc/self/mounts":              "a / xfs\nb @/up xfs\nc @/down/deeper xfs\n",
		"etc/fstab":                     "a / xfs\nb @/up/ xfs\n# c @/comment xfs\nd @/down xfs nofail\ne @/a\\040b xfs\nf none swap\n",
		"etc/systemd/system/unit.mount": "[Mount]\nWhere=@/unit\n",
	} {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(strings.ReplaceAll(text, "@", root)), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	linkErr := os.Symlink("down/data", filepath.Join(root, "link"))
	m, err := ReadMounts(root)
	if err := errors.Join(linkErr, err); err != nil {
		t.Fatal(err)
	}
	for dir, isMissing := range map[string]bool{
		"up/data": false, "comment": false, "downstairs": false, "down/deeper/data": false,
		"down": true, "down/data": true, "a b": true, "unit/data": true, "link": true, "link/more": true,
	} {
		if err := m.Check(filepath.Join(root, dir)); (err != nil) != isMissing {
			t.Errorf("%s: %v", dir, err)
		}
	}
	if got := m.Point(root+"/up/data") + " " + m.Point(root+"/upper"); got != root+"/up /" {
		t.Errorf("mount points: %s", got)
	}
}

func TestWhatAControllerDoesThatNobodyAnswers(t *testing.T) {
	addrs, err := real.FreeAddrs(2)
	if err != nil {
		t.Fatal(err)
	}
	own, other := addrs[0], addrs[1]
	for name, c := range map[string]struct {
		servers, partition, want string
		isFormatted              bool
	}{
		"the only one":             {own, "", "is the only controller, so it founds", true},
		"the only one, with data":  {own, "orders-0", "has partitions, but no metadata log", false},
		"the first":                {own + "," + other, "", "founds the cluster once all other controllers run", true},
		"the second":               {other + "," + own, "", "joins the cluster, which " + other, true},
		"one that is not listed":   {other, "", "lacks this one's address, " + own, false},
		"one of another spelling":  {strings.Replace(own, "127.0.0.1", "localhost", 1) + "," + other, "", "spell its address the same", false},
		"not listed, but has data": {other, "orders-0", "joins the cluster", true},
	} {
		data, meta := t.TempDir(), t.TempDir()
		text := "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.auto.join.enable=true\n" +
			"listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://" + own + "\ncontroller.quorum.bootstrap.servers=" + c.servers +
			"\nlog.dirs=" + data + "\nmetadata.log.dir=" + meta
		cfg, err := config.Load("server.properties", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		const clusterID = "b3R0bGEtY29tcG9zZS0wMQ"
		if c.partition != "" {
			properties := "version=1\nnode.id=1\ndirectory.id=AAAAAAAAAAAAAAAAAAABAQ\ncluster.id=" + clusterID
			if err := errors.Join(os.Mkdir(filepath.Join(data, c.partition), 0o700), os.WriteFile(filepath.Join(data, "meta.properties"), []byte(properties), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		_, outlook, err := Format(format.Options{Config: cfg, ClusterID: clusterID})
		_, errStat := os.Stat(filepath.Join(meta, "meta.properties"))
		if got := fmt.Sprint(outlook, err); !strings.Contains(got, c.want) || (errStat == nil) != c.isFormatted {
			t.Errorf("%s: formatted is %t after: %s", name, errStat == nil, got)
		}
	}
}

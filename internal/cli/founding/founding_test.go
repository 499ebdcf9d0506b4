package founding

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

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

package image

import (
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
)

func TestOnlyARemovalANewMarkOrAShorterLifetimeRevokesLogins(t *testing.T) {
	user := func(name string) metadata.Record {
		return &metadata.UserScramCredentialRecord{Name: name, Mechanism: 1}
	}
	token := func(id string, expiry int64) metadata.Record {
		return &metadata.DelegationTokenRecord{TokenId: id, ExpirationTimestamp: expiry}
	}
	base := replayAll(t, Empty, Provenance{}, user("alice"), token("a", 100))
	for name, c := range map[string]struct {
		record metadata.Record
		want   string
	}{
		"a new user":        {user("bob"), ""},
		"a new password":    {user("alice"), ""},
		"a new mark":        {&metadata.UserScramCredentialRecord{Name: "alice", Mechanism: 1, UnknownTags: protocol.RevocationTags([]byte{1})}, "alice"},
		"a deleted user":    {&metadata.RemoveUserScramCredentialRecord{Name: "alice", Mechanism: 1}, "alice"},
		"a new token":       {token("b", 1), ""},
		"a renewed token":   {token("a", 101), ""},
		"a shortened token": {token("a", 99), "a"},
		"a removed token":   {&metadata.RemoveDelegationTokenRecord{TokenId: "a"}, "a"},
	} {
		d := NewDelta(base)
		if err := d.Replay(c.record); err != nil || strings.Join(d.RevokedLogins(), " ") != c.want {
			t.Errorf("%s: revokes %q, with the error %v", name, d.RevokedLogins(), err)
		}
	}
}

package image

import (
	"testing"

	"github.com/ottla-io/ottla/internal/metadata"
)

func TestOnlyARemovalOrAShorterLifetimeRevokesLogins(t *testing.T) {
	user := func(name string) metadata.Record {
		return &metadata.UserScramCredentialRecord{Name: name, Mechanism: 1}
	}
	token := func(id string, expiry int64) metadata.Record {
		return &metadata.DelegationTokenRecord{TokenId: id, ExpirationTimestamp: expiry}
	}
	base := replayAll(t, Empty, Provenance{}, user("alice"), token("a", 100))
	for name, c := range map[string]struct {
		record metadata.Record
		want   bool
	}{
		"a new user":        {user("bob"), false},
		"a new password":    {user("alice"), false},
		"a deleted user":    {&metadata.RemoveUserScramCredentialRecord{Name: "alice", Mechanism: 1}, true},
		"a new token":       {token("b", 1), false},
		"a renewed token":   {token("a", 101), false},
		"a shortened token": {token("a", 99), true},
		"a removed token":   {&metadata.RemoveDelegationTokenRecord{TokenId: "a"}, true},
	} {
		d := NewDelta(base)
		if err := d.Replay(c.record); err != nil || d.RevokesLogins() != c.want {
			t.Errorf("%s: revokes is %t, and the error %v", name, d.RevokesLogins(), err)
		}
	}
}

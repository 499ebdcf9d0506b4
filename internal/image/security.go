package image

import (
	"bytes"
	"fmt"
	"iter"
	"reflect"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// ACLs is Kafka's AclsImage: the access control entries.
type ACLs struct {
	byID *table[string, *metadata.AccessControlEntryRecord]
}

// Get returns the entry with the given id, or nil. The caller must not modify it.
func (a *ACLs) Get(id uuid.UUID) *metadata.AccessControlEntryRecord {
	if a == nil {
		return nil
	}
	r, _ := a.byID.get(idKey(id))
	return r
}

// Len returns the number of entries.
func (a *ACLs) Len() int {
	if a == nil {
		return 0
	}
	return a.byID.len()
}

// All iterates over the entries, sorted by id.
func (a *ACLs) All() iter.Seq[*metadata.AccessControlEntryRecord] {
	if a == nil {
		return values[string, *metadata.AccessControlEntryRecord](nil)
	}
	return values(a.byID)
}

// Scram is Kafka's ScramImage: the SCRAM credentials.
type Scram struct {
	byUser *table[string, *metadata.UserScramCredentialRecord]
}

func scramKey(mechanism int8, user string) string { return string([]byte{byte(mechanism)}) + user }

// Get returns a user's credential for a mechanism (1 is SHA-256, 2 is SHA-512), or nil. The caller
// must not modify it.
func (s *Scram) Get(mechanism int8, user string) *metadata.UserScramCredentialRecord {
	if s == nil {
		return nil
	}
	r, _ := s.byUser.get(scramKey(mechanism, user))
	return r
}

// All iterates over the credentials, sorted by mechanism and user.
func (s *Scram) All() iter.Seq[*metadata.UserScramCredentialRecord] {
	if s == nil {
		return values[string, *metadata.UserScramCredentialRecord](nil)
	}
	return values(s.byUser)
}

// DelegationTokens is Kafka's DelegationTokenImage.
type DelegationTokens struct {
	byID *table[string, *metadata.DelegationTokenRecord]
}

// Get returns the token with the given id, or nil. The caller must not modify it.
func (t *DelegationTokens) Get(id string) *metadata.DelegationTokenRecord {
	if t == nil {
		return nil
	}
	r, _ := t.byID.get(id)
	return r
}

// All iterates over the tokens, sorted by id.
func (t *DelegationTokens) All() iter.Seq[*metadata.DelegationTokenRecord] {
	if t == nil {
		return values[string, *metadata.DelegationTokenRecord](nil)
	}
	return values(t.byID)
}

// The deltas below store the records themselves as table values, because an ACL, a credential or a
// token has no state besides its record.

type aclsDelta struct {
	tableDelta[string, *metadata.AccessControlEntryRecord]
}

func newACLsDelta(base *ACLs) *aclsDelta {
	d := &aclsDelta{}
	if base != nil {
		d.base = base.byID
	}
	return d
}

func (d *aclsDelta) apply() *ACLs { return &ACLs{d.current()} }

func (d *aclsDelta) remove(r *metadata.RemoveAccessControlEntryRecord) error {
	if !deleteRow(&d.tableDelta, idKey(r.Id)) {
		return fmt.Errorf("no access control entry with id %s", r.Id)
	}
	return nil
}

func (d *aclsDelta) diffAgainst(next *ACLs) {
	if next == nil {
		next = &ACLs{}
	}
	replaceRows(&d.tableDelta, next.byID, func(a, b *metadata.AccessControlEntryRecord) bool { return reflect.DeepEqual(a, b) })
}

type scramDelta struct {
	tableDelta[string, *metadata.UserScramCredentialRecord]
}

func newScramDelta(base *Scram) *scramDelta {
	d := &scramDelta{}
	if base != nil {
		d.base = base.byUser
	}
	return d
}

func (d *scramDelta) apply() *Scram { return &Scram{d.current()} }

func (d *scramDelta) replay(r *metadata.UserScramCredentialRecord) {
	c := *r // copy the byte slices below, because they point into the buffer of the record's batch
	c.Salt, c.StoredKey, c.ServerKey = bytes.Clone(r.Salt), bytes.Clone(r.StoredKey), bytes.Clone(r.ServerKey)
	c.UnknownTags = protocol.RevocationTags(protocol.RevocationMark(r.UnknownTags))
	putRow(&d.tableDelta, scramKey(r.Mechanism, r.Name), &c)
}

func (d *scramDelta) remove(r *metadata.RemoveUserScramCredentialRecord) error {
	if !deleteRow(&d.tableDelta, scramKey(r.Mechanism, r.Name)) {
		return fmt.Errorf("user %s has no credential of mechanism %d", r.Name, r.Mechanism)
	}
	return nil
}

func (d *scramDelta) diffAgainst(next *Scram) {
	if next == nil {
		next = &Scram{}
	}
	replaceRows(&d.tableDelta, next.byUser, func(a, b *metadata.UserScramCredentialRecord) bool { return reflect.DeepEqual(a, b) })
}

type tokensDelta struct {
	tableDelta[string, *metadata.DelegationTokenRecord]
}

func newTokensDelta(base *DelegationTokens) *tokensDelta {
	d := &tokensDelta{}
	if base != nil {
		d.base = base.byID
	}
	return d
}

func (d *tokensDelta) apply() *DelegationTokens { return &DelegationTokens{d.current()} }

func (d *tokensDelta) remove(r *metadata.RemoveDelegationTokenRecord) error {
	if !deleteRow(&d.tableDelta, r.TokenId) {
		return fmt.Errorf("no delegation token with id %s", r.TokenId)
	}
	return nil
}

func (d *tokensDelta) diffAgainst(next *DelegationTokens) {
	if next == nil {
		next = &DelegationTokens{}
	}
	replaceRows(&d.tableDelta, next.byID, func(a, b *metadata.DelegationTokenRecord) bool { return reflect.DeepEqual(a, b) })
}

// ACLs returns the access control entries that the delta removes from its base, and those it adds.
func (d *Delta) ACLs() (removed, added []*metadata.AccessControlEntryRecord) {
	if d.acls == nil {
		return nil, nil
	}
	for _, key := range changedKeys(&d.acls.tableDelta) {
		if r, ok := d.acls.base.get(key); ok {
			removed = append(removed, r)
		}
		if r, ok := d.acls.get(key); ok {
			added = append(added, r)
		}
	}
	return removed, added
}

// RevokedLogins returns the users that lose a SCRAM credential of the delta's base or get a new revocation mark, and the ids of its
// delegation tokens that are removed or get a shorter lifetime.
func (d *Delta) RevokedLogins() []string { return append(d.scram.revoked(), d.tokens.revoked()...) }

func (d *scramDelta) revoked() (users []string) {
	if d == nil {
		return nil
	}
	for _, key := range changedKeys(&d.tableDelta) {
		before, existed := d.base.get(key)
		after, exists := d.get(key)
		if !existed {
			continue
		}
		if !exists || !bytes.Equal(protocol.RevocationMark(before.UnknownTags), protocol.RevocationMark(after.UnknownTags)) {
			users = append(users, before.Name)
		}
	}
	return users
}

func (d *tokensDelta) revoked() (ids []string) {
	if d == nil {
		return nil
	}
	for _, id := range changedKeys(&d.tableDelta) {
		before, existed := d.base.get(id)
		after, exists := d.get(id)
		if existed && (!exists || after.ExpirationTimestamp < before.ExpirationTimestamp || after.MaxTimestamp < before.MaxTimestamp) {
			ids = append(ids, id)
		}
	}
	return ids
}

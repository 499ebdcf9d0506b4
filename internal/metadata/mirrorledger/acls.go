package mirrorledger

import (
	"crypto/sha256"
	"fmt"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/uuid"
)

// An ACL that a mirror has copied is an ordinary one, except for its id. That is a UUID of version 8,
// which no controller draws, and starts with the first bytes of the mirror's Definition.ACLOwner. The
// ledger therefore needs no list of the copies, and cannot disagree with them.
const (
	ownerBytes  = 6
	copyVersion = 0x80
)

// CopyID returns the id of an ACL that the mirror with that ACLOwner has copied.
func CopyID(owner uuid.UUID, b acl.Binding) (id uuid.UUID) {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %d %d %q %q %q",
		b.ResourceType, b.PatternType, b.Operation, b.Permission, b.ResourceName, b.Principal, b.Host))
	copy(id[:ownerBytes], owner[:])
	copy(id[ownerBytes:], sum[:])
	id[ownerBytes] = id[ownerBytes]&0x0f | copyVersion
	return id
}

// IsCopy reports whether an ACL's id is that of a copy by the mirror with that ACLOwner.
func IsCopy(owner, id uuid.UUID) bool {
	return !owner.IsZero() && [ownerBytes]byte(id[:]) == [ownerBytes]byte(owner[:]) && id[ownerBytes]&0xf0 == copyVersion
}

// ACLChange adds and removes copies. The controller adds none that equals an existing ACL, and
// removes nothing but this mirror's copies.
type ACLChange struct {
	Add    []acl.Binding `json:"add,omitempty"`
	Remove []acl.Binding `json:"remove,omitempty"`
}

package configs

import (
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/uuid"
)

// ACLOwners returns the ACLOwner of each mirror that has one.
func (m *Manager) ACLOwners() (owners []uuid.UUID) {
	entries, ok := m.byResource.Get(Mirrors)
	if !ok {
		return nil
	}
	for key, text := range entries.All() {
		if _, isMirror := mirrorledger.MirrorOf(key); isMirror {
			if def, err := mirrorledger.ParseDefinition(text); err == nil && !def.ACLOwner.IsZero() {
				owners = append(owners, def.ACLOwner)
			}
		}
	}
	return owners
}

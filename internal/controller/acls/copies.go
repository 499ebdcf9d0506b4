package acls

import (
	"cmp"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/uuid"
)

// ChangeCopies returns the records with which a mirror adds and removes its copies of a source's ACLs.
// It never stores a binding twice, which a Kafka controller does not expect.
func (m *Manager) ChangeCopies(owner uuid.UUID, change *mirrorledger.ACLChange, version metadata.Version) (records []metadata.Versioned, _ error) {
	if len(change.Add)+len(change.Remove) > m.Limit.ForBatches().Records() {
		return nil, m.Limit.ForBatches().TooManyRecords()
	}
	seen := map[acl.Binding]bool{}
	for _, b := range change.Remove {
		if id := mirrorledger.CopyID(owner, b); m.entries.Has(id) && !seen[b] {
			seen[b], records = true, append(records, removal(id))
		}
	}
	for _, b := range change.Add {
		if err := cmp.Or(checkBinding(b), checkHost(b.Host, version)); err != nil {
			return nil, err
		}
		if id := mirrorledger.CopyID(owner, b); !m.byBinding.Has(b) && !m.entries.Has(id) && !seen[b] {
			seen[b], records = true, append(records, entry(id, b))
		}
	}
	return records, nil
}

// copyOf returns the id of the mirror's copy that has a binding, if there is one.
func (m *Manager) copyOf(b acl.Binding, owners []uuid.UUID) (uuid.UUID, bool) {
	for _, owner := range owners {
		if id := mirrorledger.CopyID(owner, b); m.entries.Has(id) {
			return id, true
		}
	}
	return uuid.Zero, false
}

func entry(id uuid.UUID, b acl.Binding) metadata.Versioned {
	r := metadata.NewAccessControlEntryRecord()
	r.Id, r.ResourceType, r.ResourceName, r.PatternType = id, b.ResourceType, b.ResourceName, b.PatternType
	r.Principal, r.Host, r.Operation, r.PermissionType = b.Principal, b.Host, b.Operation, b.Permission
	return metadata.Versioned{Record: r}
}

func removal(id uuid.UUID) metadata.Versioned {
	r := metadata.NewRemoveAccessControlEntryRecord()
	r.Id = id
	return metadata.Versioned{Record: r}
}

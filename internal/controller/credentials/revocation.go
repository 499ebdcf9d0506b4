package credentials

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
)

// scramMechanisms are the keys of scramHashes, in order.
var scramMechanisms = slices.Sorted(maps.Keys(scramHashes))

// revocationRecords replace a leaked password, as protocol.RevocationTag describes. The user's other credential has that password too.
func (s *Scram) revocationRecords(upsertion *scramUpsertion) []metadata.Versioned {
	records := []metadata.Versioned{markedRecord(upsertion, upsertion.Salt)}
	for _, mechanism := range scramMechanisms {
		if mechanism != upsertion.Mechanism && s.credentials.Has(scramKey{upsertion.Name, mechanism}) {
			r := metadata.NewRemoveUserScramCredentialRecord()
			r.Name, r.Mechanism = upsertion.Name, mechanism
			records = append(records, metadata.Versioned{Record: r})
		}
	}
	return records
}

// revocationMark returns the mark that a user's next credential inherits. All credentials of a user have the same.
func (s *Scram) revocationMark(user string) []byte {
	for _, mechanism := range scramMechanisms {
		if r, exists := s.credentials.Get(scramKey{user, mechanism}); exists {
			return protocol.RevocationMark(r.UnknownTags)
		}
	}
	return nil
}

func markedRecord(upsertion *scramUpsertion, mark []byte) metadata.Versioned {
	r := ScramRecord(upsertion)
	r.UnknownTags = protocol.RevocationTags(mark)
	return metadata.Versioned{Record: r}
}

// removeOf returns the removals of the tokens that some principals own, or have requested for others.
func (t *Tokens) removeOf(revoked map[string]bool, principal string) (records []metadata.Versioned) {
	for id, r := range t.byID.All() {
		if revoked[r.Owner] || revoked[r.Requester] {
			t.logger.Info("Removed delegation token", "tokenId", id, "owner", r.Owner, "reason", "leaked password", "principal", principal)
			records = append(records, removalRecord(id))
		}
	}
	return records
}

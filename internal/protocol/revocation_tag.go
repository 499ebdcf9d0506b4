package protocol

import (
	"bytes"

	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// RevocationTag is the private tagged field by which a new SCRAM password ends a user's earlier logins. Kafka skips it.
//
// In an upsertion of AlterUserScramCredentials it is empty, and asks for that. The salt of that upsertion then becomes the
// user's revocation mark, which this and all later UserScramCredentialRecords of the user have under the same tag. A connection
// closes when the mark differs from the one at its login. So a broker needs only the latest record, however many it has missed.
//
// In DescribeUserScramCredentials it is empty too, and asks for the mark in each credential of the response.
const RevocationTag = 20345

// RevokesLogins reports whether the upsertion has RevocationTag.
func (m *AlterUserScramCredentialsRequestScramCredentialUpsertion) RevokesLogins() bool {
	return wire.HasTag(m.UnknownTags, RevocationTag)
}

// WantsRevocationMarks reports whether the request has RevocationTag.
func (m *DescribeUserScramCredentialsRequest) WantsRevocationMarks() bool {
	return wire.HasTag(m.UnknownTags, RevocationTag)
}

// RevocationMark returns the mark among a credential's tags. It is empty if the user's logins were never revoked.
func RevocationMark(tags []wire.Tag) []byte { return wire.TagValue(tags, RevocationTag) }

// RevocationTags returns the tags of a credential, with a copy of its mark.
func RevocationTags(mark []byte) []wire.Tag {
	if len(mark) == 0 {
		return nil
	}
	return []wire.Tag{{Number: RevocationTag, Value: bytes.Clone(mark)}}
}

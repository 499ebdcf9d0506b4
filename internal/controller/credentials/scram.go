package credentials

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"hash"
	"log/slog"
	"slices"
	"strconv"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/timeline"
)

// Kafka's bounds on the iterations of a SCRAM credential.
const (
	minScramIterations = 4096
	maxScramIterations = 16384
)

// scramHashes maps the protocol's mechanism numbers to their hash functions.
var scramHashes = map[int8]func() hash.Hash{1: sha256.New, 2: sha512.New}

type scramResult = protocol.AlterUserScramCredentialsResponseAlterUserScramCredentialsResult

// Scram holds the SCRAM credentials (Kafka's ScramControlManager).
type Scram struct {
	logger      *slog.Logger
	nodeLogin   NodeLogin
	credentials timeline.Map[scramKey, *metadata.UserScramCredentialRecord]
}

type scramKey struct {
	user      string
	mechanism int8
}

// NewScram returns a manager without credentials.
func NewScram(logger *slog.Logger, registry *timeline.Registry, nodeLogin NodeLogin) *Scram {
	return &Scram{logger, nodeLogin, timeline.NewMap[scramKey, *metadata.UserScramCredentialRecord](registry, func(a, b scramKey) int {
		return cmp.Or(cmp.Compare(a.user, b.user), cmp.Compare(a.mechanism, b.mechanism))
	})}
}

// All returns the credentials, sorted by user and mechanism.
func (s *Scram) All() []*metadata.UserScramCredentialRecord {
	var all []*metadata.UserScramCredentialRecord
	for _, r := range s.credentials.All() {
		all = append(all, r)
	}
	return all
}

// Replay adds or replaces a credential.
func (s *Scram) Replay(r *metadata.UserScramCredentialRecord) {
	c := *r
	// Copy the record's byte slices, because they point into the buffer of its batch.
	c.Salt, c.StoredKey, c.ServerKey = cloneBytes(r.Salt), cloneBytes(r.StoredKey), cloneBytes(r.ServerKey)
	c.UnknownTags = protocol.RevocationTags(protocol.RevocationMark(r.UnknownTags))
	s.credentials.Put(scramKey{r.Name, r.Mechanism}, &c)
	s.logger.Debug("Replayed SCRAM credential", "user", r.Name, "mechanism", mechanismName(r.Mechanism))
}

func cloneBytes(b []byte) []byte { return append([]byte(nil), b...) }

// ReplayRemove removes a credential.
func (s *Scram) ReplayRemove(r *metadata.RemoveUserScramCredentialRecord) error {
	if _, ok := s.credentials.Delete(scramKey{r.Name, r.Mechanism}); !ok {
		return fmt.Errorf("no SCRAM credential of user %s with mechanism %d", r.Name, r.Mechanism)
	}
	s.logger.Debug("Replayed SCRAM credential removal", "user", r.Name, "mechanism", mechanismName(r.Mechanism))
	return nil
}

// scramAlteration is the change that a request makes to one user: a deletion or an upsertion,
// unless err is set.
type scramAlteration struct {
	name      string
	deletion  *protocol.AlterUserScramCredentialsRequestScramCredentialDeletion
	upsertion *protocol.AlterUserScramCredentialsRequestScramCredentialUpsertion
	err       error
}

// Alter returns the records for an AlterUserScramCredentials request. Users succeed or fail
// independently. A user whose logins are revoked also loses its tokens.
func (s *Scram) Alter(req *protocol.AlterUserScramCredentialsRequest, version metadata.Version, tokens *Tokens,
	principal string) operation.Result[*protocol.AlterUserScramCredentialsResponse] {
	res := operation.Atomic(protocol.NewAlterUserScramCredentialsResponse())
	revoked := map[string]bool{}
	for _, a := range s.validate(req, version) {
		result := scramResult{User: a.name}
		switch {
		case a.err != nil:
			result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(a.err)
		case a.deletion != nil:
			r := metadata.NewRemoveUserScramCredentialRecord()
			r.Name, r.Mechanism = a.name, a.deletion.Mechanism
			res.Records = append(res.Records, metadata.Versioned{Record: r})
			s.logger.Info("Deleted SCRAM credential",
				"user", a.name, "mechanism", mechanismName(r.Mechanism), "principal", principal)
		case a.upsertion.RevokesLogins():
			res.Records = append(res.Records, s.revocationRecords(a.upsertion)...)
			revoked[userType+":"+a.name] = true
			s.logger.Info("Set SCRAM credential, and revoked the earlier logins",
				"user", a.name, "mechanism", mechanismName(a.upsertion.Mechanism), "principal", principal)
		default:
			res.Records = append(res.Records, markedRecord(a.upsertion, s.revocationMark(a.name)))
			s.logger.Info("Set SCRAM credential",
				"user", a.name, "mechanism", mechanismName(a.upsertion.Mechanism), "principal", principal)
		}
		res.Response.Results = append(res.Response.Results, result)
	}
	if len(revoked) > 0 {
		res.Records = append(res.Records, tokens.removeOf(revoked, principal)...)
		res.Atomic = false // a thief can create more tokens than a batch holds
	}
	return res
}

// ScramErrorResponse returns a response that fails every user of a request with err.
func ScramErrorResponse(req *protocol.AlterUserScramCredentialsRequest,
	err error) *protocol.AlterUserScramCredentialsResponse {
	var users []string
	for i := range req.Deletions {
		users = append(users, req.Deletions[i].Name)
	}
	for i := range req.Upsertions {
		users = append(users, req.Upsertions[i].Name)
	}
	slices.Sort(users)
	resp := protocol.NewAlterUserScramCredentialsResponse()
	for _, user := range slices.Compact(users) {
		result := scramResult{User: user}
		result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(err)
		resp.Results = append(resp.Results, result)
	}
	return resp
}

// validate returns one alteration for each user of a request, in the order of the request.
func (s *Scram) validate(req *protocol.AlterUserScramCredentialsRequest, version metadata.Version) []*scramAlteration {
	var alterations []*scramAlteration
	byUser := map[string]*scramAlteration{}
	// add returns the user's alteration, which it creates and validates with check on the first
	// call. A second call for the same user fails that user.
	add := func(name string, check func() error) *scramAlteration {
		if first := byUser[name]; first != nil {
			if first.err == nil {
				first.err = operation.Rejectf(kerr.DuplicateResource,
					"the request changes user %s twice; send one change for each user", name)
			}
			return first
		}
		a := &scramAlteration{name: name}
		byUser[name] = a
		alterations = append(alterations, a)
		if !version.Scram() {
			a.err = operation.Rejectf(kerr.UnsupportedVersion,
				"SCRAM needs metadata.version %s; upgrade that feature first", metadata.V3_5_IV2)
			return a
		}
		a.err = check()
		return a
	}
	for i := range req.Deletions {
		deletion := &req.Deletions[i]
		add(deletion.Name, func() error { return s.checkDeletion(deletion) }).deletion = deletion
	}
	for i := range req.Upsertions {
		upsertion := &req.Upsertions[i]
		add(upsertion.Name, func() error { return cmp.Or(checkUpsertion(upsertion), s.nodeLogin.checkRevocation(upsertion)) }).upsertion = upsertion
	}
	return alterations
}

func (s *Scram) checkDeletion(deletion *protocol.AlterUserScramCredentialsRequestScramCredentialDeletion) error {
	if err := checkUserAndMechanism(deletion.Name, deletion.Mechanism); err != nil {
		return err
	}
	if !s.credentials.Has(scramKey{deletion.Name, deletion.Mechanism}) {
		return operation.Rejectf(kerr.ResourceNotFound,
			"the %s credential of user %s does not exist", mechanismName(deletion.Mechanism), deletion.Name)
	}
	return s.nodeLogin.check(deletion)
}

func checkUpsertion(upsertion *protocol.AlterUserScramCredentialsRequestScramCredentialUpsertion) error {
	if err := checkUserAndMechanism(upsertion.Name, upsertion.Mechanism); err != nil {
		return err
	}
	if n := upsertion.Iterations; n < minScramIterations || n > maxScramIterations {
		return operation.Rejectf(kerr.UnacceptableCredential, "user %s: the credential has %d iterations; use %d to %d",
			upsertion.Name, n, minScramIterations, maxScramIterations)
	}
	return nil
}

func checkUserAndMechanism(name string, mechanism int8) error {
	switch {
	case name == "":
		return operation.Rejectf(kerr.UnacceptableCredential, "a SCRAM credential needs a user name")
	case scramHashes[mechanism] == nil:
		return operation.Rejectf(kerr.UnsupportedSaslMechanism,
			"user %s: mechanism %d is unknown; use SCRAM-SHA-256 or SCRAM-SHA-512", name, mechanism)
	}
	return nil
}

func mechanismName(mechanism int8) string {
	if newHash := scramHashes[mechanism]; newHash != nil {
		return fmt.Sprint("SCRAM-SHA-", 8*newHash().Size())
	}
	return strconv.Itoa(int(mechanism))
}

// ScramRecord derives the keys that verify a client's proof (RFC 5802, section 3). The salted
// password is not stored, because anyone who read it could log in as the user.
func ScramRecord(
	upsertion *protocol.AlterUserScramCredentialsRequestScramCredentialUpsertion,
) *metadata.UserScramCredentialRecord {
	newHash := scramHashes[upsertion.Mechanism]
	sign := func(text string) []byte {
		h := hmac.New(newHash, upsertion.SaltedPassword)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	stored := newHash()
	stored.Write(sign("Client Key"))
	r := metadata.NewUserScramCredentialRecord()
	r.Name, r.Mechanism = upsertion.Name, upsertion.Mechanism
	r.Salt, r.Iterations = cloneBytes(upsertion.Salt), upsertion.Iterations
	r.StoredKey, r.ServerKey = stored.Sum(nil), sign("Server Key")
	return r
}

package credentials

import (
	"slices"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

type (
	scramDeletion  = protocol.AlterUserScramCredentialsRequestScramCredentialDeletion
	scramUpsertion = protocol.AlterUserScramCredentialsRequestScramCredentialUpsertion
)

// NodeLogin reports whether this node logs in to other nodes with a SCRAM credential. Deleting that credential would
// close the node's connections, and stop replication. A dedicated controller does not know the brokers' login, so both
// the forwarding broker and the controller check. A nil NodeLogin protects nothing.
type NodeLogin func(mechanism, user string) bool

func (l NodeLogin) check(deletion *scramDeletion) error {
	mechanism := mechanismName(deletion.Mechanism)
	if l == nil || !l(mechanism, deletion.Name) {
		return nil
	}
	return operation.Rejectf(kerr.PolicyViolation,
		"the nodes log in to each other with the %s credential of user %s, so deleting it would stop the cluster; "+
			"first move every node to another user in its sasl.jaas.config", mechanism, deletion.Name)
}

// checkRevocation refuses to revoke the nodes' logins, which would close their connections as a deletion does.
func (l NodeLogin) checkRevocation(upsertion *scramUpsertion) error {
	if !upsertion.RevokesLogins() {
		return nil
	}
	for _, mechanism := range scramMechanisms {
		if err := l.check(&scramDeletion{Name: upsertion.Name, Mechanism: mechanism}); err != nil {
			return err
		}
	}
	return nil
}

// Refuse returns the errors of the users whose deletion or revocation is refused, and the request without any change of those users.
func (l NodeLogin) Refuse(req *protocol.AlterUserScramCredentialsRequest) ([]scramResult, *protocol.AlterUserScramCredentialsRequest) {
	var results []scramResult
	isRefused := map[string]bool{}
	note := func(user string, err error) {
		if err != nil && !isRefused[user] {
			isRefused[user] = true
			result := scramResult{User: user}
			result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(err)
			results = append(results, result)
		}
	}
	for i := range req.Deletions {
		note(req.Deletions[i].Name, l.check(&req.Deletions[i]))
	}
	for i := range req.Upsertions {
		note(req.Upsertions[i].Name, l.checkRevocation(&req.Upsertions[i]))
	}
	rest := *req
	rest.Deletions = slices.DeleteFunc(slices.Clone(req.Deletions), func(d scramDeletion) bool { return isRefused[d.Name] })
	rest.Upsertions = slices.DeleteFunc(slices.Clone(req.Upsertions), func(u scramUpsertion) bool { return isRefused[u.Name] })
	return results, &rest
}

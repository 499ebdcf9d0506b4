package source

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Credential says that a user can log in with a SCRAM mechanism.
type Credential struct {
	User      string
	Mechanism int8
}

// Credentials lists the source's SCRAM users.
func (c *Cluster) Credentials(m *Metadata, done func([]Credential, error)) {
	// Both no list and an empty one mean all users, but Kafka 4.4.0 never responds if it denies a request without a list.
	req := &protocol.DescribeUserScramCredentialsRequest{Users: []protocol.DescribeUserScramCredentialsRequestUserName{}}
	ask(c, m.Addresses()[0], req, 0, func(resp *protocol.DescribeUserScramCredentialsResponse, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		var all []Credential
		for _, r := range resp.Results {
			for _, info := range r.CredentialInfos {
				all = append(all, Credential{r.User, info.Mechanism})
			}
		}
		done(all, kerr.FromCode(resp.ErrorCode))
	})
}

// Quotas lists the source's client quotas.
func (c *Cluster) Quotas(m *Metadata, done func([]protocol.DescribeClientQuotasResponseEntryData, error)) {
	var all []protocol.DescribeClientQuotasResponseEntryData
	const matchAny = 2
	// Kafka under ZooKeeper lists the quotas of IP addresses only when asked for them, and those before 2.8 have none.
	filters := [][]protocol.DescribeClientQuotasRequestComponentData{{}, {{EntityType: "ip", MatchType: matchAny}}}
	Each(len(filters), 1, func(i int, next func(error)) {
		ask(c, m.Addresses()[0], &protocol.DescribeClientQuotasRequest{Components: filters[i]}, 1, func(resp *protocol.DescribeClientQuotasResponse, err error) {
			if err == nil {
				all, err = append(all, resp.Entries...), kerr.FromCode(resp.ErrorCode)
			}
			if i > 0 {
				err = nil
			}
			next(err)
		})
	}, func(err error) { done(all, err) })
}

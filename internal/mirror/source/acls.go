package source

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Errors of Cluster.ACLs.
var (
	ErrNoAuthorizer  = errors.New("the source has no authorizer, so it has no ACLs to copy; use --acls=false")
	ErrClusterDenied = errors.New("the source denies Describe on the cluster, which --acls needs; grant it to the mirror's user")
)

// ACLs returns all ACLs of the source. It asks the first broker that responds, and so usually the same
// one: a broker that lags would otherwise bring a revoked ACL back.
func (c *Cluster) ACLs(m *Metadata, done func([]acl.Binding, error)) { c.tryACLs(m.Addresses(), done) }

func (c *Cluster) tryACLs(addresses []string, done func([]acl.Binding, error)) {
	req := &protocol.DescribeAclsRequest{
		ResourceTypeFilter: acl.ResourceAny, PatternTypeFilter: acl.PatternAny, Operation: acl.OperationAny, PermissionType: acl.PermissionAny,
	}
	ask(c, addresses[0], req, 3, func(resp *protocol.DescribeAclsResponse, err error) {
		switch {
		case err != nil && len(addresses) > 1:
			c.tryACLs(addresses[1:], done)
		case err != nil:
			done(nil, fmt.Errorf("cannot read %s's ACLs: %w", c.terms.cluster, err))
		default:
			done(readACLs(resp))
		}
	})
}

func readACLs(resp *protocol.DescribeAclsResponse) (all []acl.Binding, _ error) {
	switch resp.ErrorCode {
	case kerr.None:
	case kerr.SecurityDisabled.Code:
		return nil, ErrNoAuthorizer
	case kerr.ClusterAuthorizationFailed.Code:
		return nil, ErrClusterDenied
	default:
		return nil, fmt.Errorf("DescribeAcls fails with %s: %.200q", kerr.Name(resp.ErrorCode), *cmp.Or(resp.ErrorMessage, new("")))
	}
	for _, r := range resp.Resources {
		for _, a := range r.Acls {
			all = append(all, acl.Binding{
				ResourceType: r.ResourceType, ResourceName: r.ResourceName, PatternType: r.PatternType,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.PermissionType,
			})
		}
	}
	return all, nil
}

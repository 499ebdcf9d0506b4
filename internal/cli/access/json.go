package access

import (
	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/metadata/acl"
)

func (e aclEntry) json(r aclResource) admin.ACLJSON {
	return admin.NewACLJSON(acl.Binding{
		ResourceType: r.kind, ResourceName: r.name, PatternType: r.pattern,
		Principal: e.principal, Host: e.host, Operation: e.operation, Permission: e.permission,
	})
}

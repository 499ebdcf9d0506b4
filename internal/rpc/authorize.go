package rpc

import "github.com/ottla-io/ottla/internal/metadata/acl"

// Authorizer decides what the client of a request may do. Any goroutine may call it.
type Authorizer interface {
	// Authorize decides about one operation; with audit it also logs the decision.
	Authorize(ctx *Context, operation, resourceType int8, name string, audit bool) bool
}

// Authorize reports whether the client may do what it asked for, and audits the decision.
func (c *Context) Authorize(operation, resourceType int8, name string) bool {
	return c.Authorizer == nil || c.Authorizer.Authorize(c, operation, resourceType, name, true)
}

// May is Authorize without the audit, for filtering a listing and for trying an alternative.
func (c *Context) May(operation, resourceType int8, name string) bool {
	return c.Authorizer == nil || c.Authorizer.Authorize(c, operation, resourceType, name, false)
}

// AuthorizeCluster is Authorize for the cluster.
func (c *Context) AuthorizeCluster(operation int8) bool {
	return c.Authorize(operation, acl.ResourceCluster, acl.ClusterName)
}

// MayCluster is May for the cluster.
func (c *Context) MayCluster(operation int8) bool {
	return c.May(operation, acl.ResourceCluster, acl.ClusterName)
}

// AuthorizedOperations has bit n set if the client may do operation n on a resource (KIP-430).
func (c *Context) AuthorizedOperations(resourceType int8, name string) (bits int32) {
	if resourceType == acl.ResourceCluster && !c.MayCluster(acl.Describe) {
		return 0
	}
	for _, operation := range acl.Operations(resourceType) {
		if operation != acl.OperationAll && c.May(operation, resourceType, name) {
			bits |= 1 << operation
		}
	}
	return bits
}

package controller

import (
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
)

// mirrorACLRecords returns the records of a change's ACLs.
func (c *Controller) mirrorACLRecords(change *mirrorledger.Change) ([]metadata.Versioned, error) {
	if change.ACLs == nil {
		return nil, nil
	}
	def, err := mirrorledger.ParseDefinition(change.After)
	switch {
	case err != nil || def.ACLOwner.IsZero():
		return nil, operation.Rejectf(kerr.InvalidRequest, "mirror %s does not copy ACLs", change.Mirror)
	case def.ACLs && !c.cfg.HasAuthorizer:
		return nil, errNoAuthorizer
	}
	return c.state.acls.ChangeCopies(def.ACLOwner, change.ACLs, c.state.features.MetadataVersion())
}

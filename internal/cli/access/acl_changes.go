package access

import (
	"cmp"
	"context"
	"errors"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

type aclResults = admin.Results[aclResource, admin.Done]

// aclChange sends one request for the entries of some resources, and stores each resource's result in out.
type aclChange func(ctx context.Context, e *aclEntries, resources []aclResource, out aclResults) error

// change sends many resources in one request, because a connection's changes take a round trip each.
func (t *acls) change(ctx context.Context, e *aclEntries, apply aclChange) aclResults {
	send := func(resources []aclResource, batchSize int) aclResults {
		return admin.Each(ctx, admin.ToAny[aclResource](t.Client, batchSize), resources, func(_ admin.Node, batch []aclResource, out aclResults) error {
			return apply(ctx, e, batch, out)
		})
	}
	mostEntries := 1
	for _, entries := range e.of {
		mostEntries = max(mostEntries, len(entries))
	}
	results := send(e.resources, max(1, admin.ResourcesPerRequest/mostEntries))

	// A controller limits the ACLs that one request may compare and delete, which the tool cannot know beforehand.
	var tooLarge []aclResource
	for _, r := range e.resources {
		if len(e.resources) > 1 && errors.Is(results[r].Err, kerr.PolicyViolation) {
			tooLarge = append(tooLarge, r)
		}
	}
	maps.Copy(results, send(tooLarge, 1))
	return results
}

// noteFirstError keeps the first error of a resource's entries.
func noteFirstError(out aclResults, r aclResource, code int16, message *string) {
	out.Set(r, admin.Done{}, cmp.Or(out[r].Err, admin.AnswerError(code, message)))
}

func (t *acls) create(ctx context.Context, e *aclEntries, resources []aclResource, out aclResults) error {
	req := kmsg.NewPtrCreateACLsRequest()
	var owners []aclResource // of each creation
	for _, r := range resources {
		for _, entry := range e.of[r] {
			req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: kmsg.ACLResourceType(r.kind), ResourceName: r.name, ResourcePatternType: kmsg.ACLResourcePatternType(r.pattern),
				Principal: entry.principal, Host: entry.host,
				Operation: kmsg.ACLOperation(entry.operation), PermissionType: kmsg.ACLPermissionType(entry.permission),
			})
			owners = append(owners, r)
		}
	}
	resp, err := t.Ask(ctx, "createAcls", req)
	if err != nil {
		return err
	}
	results := resp.(*kmsg.CreateACLsResponse).Results
	for i := range min(len(owners), len(results)) {
		noteFirstError(out, owners[i], results[i].ErrorCode, results[i].ErrorMessage)
	}
	return nil
}

func (t *acls) delete(ctx context.Context, e *aclEntries, resources []aclResource, out aclResults) error {
	req := kmsg.NewPtrDeleteACLsRequest()
	var owners []aclResource // of each filter
	for _, r := range resources {
		for _, filter := range deletionFilters(r, e.of[r]) {
			req.Filters = append(req.Filters, filter)
			owners = append(owners, r)
		}
	}
	resp, err := t.Ask(ctx, "deleteAcls", req)
	if err != nil {
		return err
	}
	results := resp.(*kmsg.DeleteACLsResponse).Results
	for i := range min(len(owners), len(results)) {
		noteFirstError(out, owners[i], results[i].ErrorCode, results[i].ErrorMessage)
		for _, m := range results[i].MatchingACLs {
			noteFirstError(out, owners[i], m.ErrorCode, m.ErrorMessage)
			t.removed.add(owners[i], m)
		}
	}
	return nil
}

// deletionFilters select some entries of a resource, or all of them if entries is empty.
func deletionFilters(r aclResource, entries []aclEntry) (filters []kmsg.DeleteACLsRequestFilter) {
	all := kmsg.DeleteACLsRequestFilter{
		ResourceType: kmsg.ACLResourceType(r.kind), ResourceName: &r.name, ResourcePatternType: kmsg.ACLResourcePatternType(r.pattern),
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
	if len(entries) == 0 {
		return []kmsg.DeleteACLsRequestFilter{all}
	}
	for _, e := range entries {
		one := all
		one.Principal, one.Host = &e.principal, &e.host
		one.Operation, one.PermissionType = kmsg.ACLOperation(e.operation), kmsg.ACLPermissionType(e.permission)
		filters = append(filters, one)
	}
	return filters
}

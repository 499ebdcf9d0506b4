package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/metadata/acl"
)

// CoveringACLs returns the ACLs whose patterns match a resource, sorted.
func (a *Client) CoveringACLs(ctx context.Context, resourceType int8, name string) (bindings []acl.Binding, err error) {
	answer, err := a.Ask(ctx, "describeAcls", &kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceType(resourceType), ResourceName: &name, ResourcePatternType: kmsg.ACLResourcePatternTypeMatch,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	})
	if err != nil {
		return nil, err
	}
	resp := answer.(*kmsg.DescribeACLsResponse)
	for _, r := range resp.Resources {
		for _, e := range r.ACLs {
			bindings = append(bindings, acl.Binding{
				ResourceType: int8(r.ResourceType), ResourceName: r.ResourceName, PatternType: int8(r.ResourcePatternType),
				Principal: e.Principal, Host: e.Host, Operation: int8(e.Operation), Permission: int8(e.PermissionType),
			})
		}
	}
	slices.SortFunc(bindings, func(a, b acl.Binding) int { return strings.Compare(a.String(), b.String()) })
	return bindings, AnswerError(resp.ErrorCode, resp.ErrorMessage)
}

// ACLJSON is an ACL as --json prints it.
type ACLJSON struct {
	ResourceType string `json:"resourceType"`
	Name         string `json:"name"`
	PatternType  string `json:"patternType"`
	Principal    string `json:"principal"`
	Host         string `json:"host"`
	Operation    string `json:"operation"`
	Permission   string `json:"permission"`
}

// NewACLJSON names the codes of a binding.
func NewACLJSON(b acl.Binding) ACLJSON {
	return ACLJSON{
		acl.ResourceText(b.ResourceType), b.ResourceName, acl.PatternText(b.PatternType), b.Principal, b.Host,
		acl.OperationText(b.Operation), acl.PermissionText(b.Permission),
	}
}

package authz

import (
	"cmp"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
)

// The checks of APIs that need one operation on the cluster.
var (
	ClusterAction          = onCluster(acl.ClusterAction)
	ClusterAlter           = onCluster(acl.Alter)
	ClusterDescribe        = onCluster(acl.Describe)
	ClusterAlterConfigs    = onCluster(acl.AlterConfigs)
	ClusterDescribeConfigs = onCluster(acl.DescribeConfigs)
)

func onCluster(operation int8) *Check {
	return gate(func(c call, _ protocol.Request) *kerr.Error { return c.cluster(operation) })
}

// DescribeBrokers is DescribeCluster on a broker: it is public, but shows the client's own operations.
var DescribeBrokers = filter(func(c call, req *protocol.DescribeClusterRequest) func(*protocol.DescribeClusterResponse) {
	return func(resp *protocol.DescribeClusterResponse) {
		if req.IncludeClusterAuthorizedOperations && resp.ErrorCode == kerr.None {
			resp.ClusterAuthorizedOperations = c.AuthorizedOperations(acl.ResourceCluster, acl.ClusterName)
		}
	}
})

// DescribeControllers is DescribeCluster on a controller, which needs Alter (KIP-919).
var DescribeControllers = ClusterAlter.then(DescribeBrokers)

// CreateDelegationToken needs CreateTokens on the owner, if that is another user (KIP-373).
var CreateDelegationToken = gate(func(c call, req *protocol.CreateDelegationTokenRequest) *kerr.Error {
	name := *cmp.Or(req.OwnerPrincipalName, new(""))
	owner := *cmp.Or(req.OwnerPrincipalType, new("")) + ":" + name
	return unless(name == "" || owner == c.Principal || c.Authorize(acl.CreateTokens, acl.ResourceUser, owner), kerr.DelegationTokenAuthorizationFailed)
})

// DescribeAcls needs Describe on the cluster. The authorizer responds itself; the API's handlers
// are those of a node without one.
var DescribeAcls = ClusterDescribe.then(&Check{run: func(c call, req protocol.Request, _ Handler, respond func(protocol.Response)) {
	respond(describeACLs(c.a.current(), req.(*protocol.DescribeAclsRequest)))
}})

func describeACLs(img *image.Image, req *protocol.DescribeAclsRequest) *protocol.DescribeAclsResponse {
	resp := protocol.NewDescribeAclsResponse()
	wanted := acl.Filter{
		ResourceType: req.ResourceTypeFilter, ResourceName: req.ResourceNameFilter, PatternType: req.PatternTypeFilter,
		Principal: req.PrincipalFilter, Host: req.HostFilter, Operation: req.Operation, Permission: req.PermissionType,
	}
	if wanted.Unknown() != "" {
		resp.ErrorCode, resp.ErrorMessage = kerr.InvalidRequest.Code, new(
			"the ACL filter has an unknown resource type, pattern type, operation or permission; use ANY to match all")
		return resp
	}
	places := map[acl.Binding]int{} // by resource pattern
	for r := range img.ACLs.All() {
		if !wanted.Matches(binding(r)) {
			continue
		}
		key := acl.Binding{ResourceType: r.ResourceType, ResourceName: r.ResourceName, PatternType: r.PatternType}
		if _, ok := places[key]; !ok {
			places[key] = len(resp.Resources)
			resp.Resources = append(resp.Resources, protocol.DescribeAclsResponseDescribeAclsResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName, PatternType: r.PatternType})
		}
		list := &resp.Resources[places[key]].Acls
		*list = append(*list, protocol.DescribeAclsResponseAclDescription{Principal: r.Principal, Host: r.Host, Operation: r.Operation, PermissionType: r.PermissionType})
	}
	return resp
}

// configResource authorizes an operation on the settings of a topic, a group or the cluster.
func (c call) configResource(operation, resourceType int8, name string) *kerr.Error {
	switch resourceType {
	case image.ResourceTopic:
		return c.topic(operation, name)
	case image.ResourceGroup:
		return c.group(operation, name)
	}
	return c.cluster(operation)
}

// deadLetterTopic authorizes a setting that makes the brokers write a group's letters to a topic. Without it, a user
// that may configure its own group could put records into another user's topic. Kafka has no such check.
func (c call) deadLetterTopic(resourceType int8, key string, value *string) *kerr.Error {
	if resourceType != image.ResourceGroup || key != "errors.deadletterqueue.topic.name" || value == nil {
		return nil
	}
	topic := config.Trim(*value)
	if topic == "" || c.May(acl.AlterConfigs, acl.ResourceTopic, topic) {
		return nil
	}
	return c.topic(acl.Write, topic)
}

// DescribeConfigs needs DescribeConfigs on each resource.
var DescribeConfigs = filter(func(c call, req *protocol.DescribeConfigsRequest) func(*protocol.DescribeConfigsResponse) {
	type resource = protocol.DescribeConfigsRequestDescribeConfigsResource
	type result = protocol.DescribeConfigsResponseDescribeConfigsResult
	if slices.ContainsFunc(req.Resources, func(r resource) bool { return !image.IsResourceType(r.ResourceType) }) {
		return func(*protocol.DescribeConfigsResponse) {} // the handler fails the whole request, and describes nothing
	}
	refused := sift(&req.Resources, func(r resource) *kerr.Error {
		return c.configResource(acl.DescribeConfigs, r.ResourceType, r.ResourceName)
	}, func(r resource, code int16) result {
		return result{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: code, ErrorMessage: message(code)}
	})
	return func(resp *protocol.DescribeConfigsResponse) { resp.Results = append(resp.Results, refused...) }
})

// AlterConfigs needs AlterConfigs on each resource. A broker checks too, before it forwards,
// because its validation reads the files that the settings name.
var AlterConfigs = filter(func(c call, req *protocol.AlterConfigsRequest) func(*protocol.AlterConfigsResponse) {
	type resource = protocol.AlterConfigsRequestAlterConfigsResource
	type result = protocol.AlterConfigsResponseAlterConfigsResourceResponse
	refused := sift(&req.Resources, func(r resource) *kerr.Error {
		if r.ResourceType == image.ResourceBrokerLogger {
			return kerr.InvalidRequest
		}
		err := c.configResource(acl.AlterConfigs, r.ResourceType, r.ResourceName)
		for i := 0; err == nil && i < len(r.Configs); i++ {
			err = c.deadLetterTopic(r.ResourceType, r.Configs[i].Name, r.Configs[i].Value)
		}
		return err
	}, func(r resource, code int16) result {
		return result{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: code, ErrorMessage: message(code)}
	})
	return func(resp *protocol.AlterConfigsResponse) { resp.Responses = append(resp.Responses, refused...) }
})

// IncrementalAlterConfigs is like AlterConfigs, but a controller's log levels need ClusterAction.
var (
	AlterBrokerConfigs     = incrementalAlterConfigs(acl.AlterConfigs)
	AlterControllerConfigs = incrementalAlterConfigs(acl.ClusterAction)
)

func incrementalAlterConfigs(loggerOperation int8) *Check {
	return filter(func(c call, req *protocol.IncrementalAlterConfigsRequest) func(*protocol.IncrementalAlterConfigsResponse) {
		type resource = protocol.IncrementalAlterConfigsRequestAlterConfigsResource
		type result = protocol.IncrementalAlterConfigsResponseAlterConfigsResourceResponse
		refused := sift(&req.Resources, func(r resource) *kerr.Error {
			if r.ResourceType == image.ResourceBrokerLogger {
				return c.cluster(loggerOperation)
			}
			err := c.configResource(acl.AlterConfigs, r.ResourceType, r.ResourceName)
			for i := 0; err == nil && i < len(r.Configs); i++ {
				err = c.deadLetterTopic(r.ResourceType, r.Configs[i].Name, r.Configs[i].Value)
			}
			return err
		}, func(r resource, code int16) result {
			return result{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: code, ErrorMessage: message(code)}
		})
		return func(resp *protocol.IncrementalAlterConfigsResponse) {
			resp.Responses = append(resp.Responses, refused...)
		}
	})
}

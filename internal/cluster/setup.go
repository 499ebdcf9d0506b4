package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

const setupTimeout = time.Minute

// The versions of the requests that a Setup sends.
const (
	aclsVersion         = 3
	createTopicsVersion = 7
	metadataVersion     = 12
)

// Setup creates the topics and ACLs of a started cluster. It connects as the nodes do, so it passes
// whatever login the settings demand.
type Setup struct {
	c       *Cluster
	clients map[*Node]*rpc.Client
}

// NewSetup returns a Setup, which must be closed.
func (c *Cluster) NewSetup() *Setup {
	s := &Setup{c: c, clients: map[*Node]*rpc.Client{}}
	for _, n := range c.Nodes {
		if !n.Broker {
			continue
		}
		o := c.EnvOptions()
		o.Logger = c.o.Logger(n)
		s.clients[n] = n.Dialer().NewClient(real.New(o), rpc.Peer{ClientID: "ottla-cluster", Address: rpc.At(n.Addr)})
	}
	return s
}

// Close closes the connections.
func (s *Setup) Close() {
	for _, client := range s.clients {
		client.Close()
	}
}

// CreateTopic returns when every broker knows the topic's leaders. A count of -1 stands for the
// cluster's default. A topic that exists stays as it is.
func (s *Setup) CreateTopic(ctx context.Context, name string, partitions int32, replicas int16) (existed bool, _ error) {
	create := &protocol.CreateTopicsRequest{
		TimeoutMs: int32(setupTimeout.Milliseconds()),
		Topics:    []protocol.CreateTopicsRequestCreatableTopic{{Name: name, NumPartitions: partitions, ReplicationFactor: replicas}},
	}
	created, err := send[*protocol.CreateTopicsResponse](ctx, s.clients[s.c.Nodes[0]], create, createTopicsVersion)
	if err != nil {
		return false, err
	}
	result := created.Topics[0]
	existed = result.ErrorCode == kerr.TopicAlreadyExists.Code
	if result.ErrorCode != kerr.None && !existed {
		return false, refusal(result.ErrorCode, result.ErrorMessage)
	}
	describe := &protocol.MetadataRequest{Topics: []protocol.MetadataRequestTopic{{Name: &name}}}
	return existed, s.awaitBrokers(ctx, "the leaders", func(client *rpc.Client) (bool, error) {
		resp, err := send[*protocol.MetadataResponse](ctx, client, describe, metadataVersion)
		if err != nil {
			return false, err
		}
		isLeaderless := func(p protocol.MetadataResponsePartition) bool { return p.LeaderId < 0 }
		return resp.Topics[0].ErrorCode == kerr.None && !slices.ContainsFunc(resp.Topics[0].Partitions, isLeaderless), nil
	})
}

// CreateACL returns when every broker enforces the ACL.
func (s *Setup) CreateACL(ctx context.Context, b acl.Binding) error {
	create := &protocol.CreateAclsRequest{Creations: []protocol.CreateAclsRequestAclCreation{{
		ResourceType: b.ResourceType, ResourceName: b.ResourceName, ResourcePatternType: b.PatternType,
		Principal: b.Principal, Host: b.Host, Operation: b.Operation, PermissionType: b.Permission,
	}}}
	created, err := send[*protocol.CreateAclsResponse](ctx, s.clients[s.c.Nodes[0]], create, aclsVersion)
	if err != nil {
		return err
	}
	if result := created.Results[0]; result.ErrorCode != kerr.None {
		return refusal(result.ErrorCode, result.ErrorMessage)
	}
	describe := &protocol.DescribeAclsRequest{
		ResourceTypeFilter: b.ResourceType, ResourceNameFilter: &b.ResourceName, PatternTypeFilter: b.PatternType,
		PrincipalFilter: &b.Principal, HostFilter: &b.Host, Operation: b.Operation, PermissionType: b.Permission,
	}
	return s.awaitBrokers(ctx, "the ACL", func(client *rpc.Client) (bool, error) {
		resp, err := send[*protocol.DescribeAclsResponse](ctx, client, describe, aclsVersion)
		return err == nil && len(resp.Resources) > 0, err
	})
}

func (s *Setup) awaitBrokers(ctx context.Context, what string, knows func(*rpc.Client) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	for n, client := range s.clients {
		for {
			isKnown, err := knows(client)
			if err != nil {
				return fmt.Errorf("ask broker %d for %s: %w", n.ID, what, err)
			}
			if isKnown {
				break
			}
			select {
			case <-ctx.Done():
				return fmt.Errorf("wait for broker %d to learn %s: %w", n.ID, what, ctx.Err())
			case <-time.After(5 * time.Millisecond):
			}
		}
	}
	return nil
}

func send[R protocol.Response](ctx context.Context, client *rpc.Client, req protocol.Request, version int16) (none R, _ error) {
	var resp R
	done := make(chan error, 1)
	client.Send(req, version, setupTimeout, func(r protocol.Response, err error) {
		resp, _ = r.(R)
		done <- err
	})
	select {
	case err := <-done:
		return resp, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

func refusal(code int16, message *string) error {
	if message == nil || *message == "" {
		return kerr.FromCode(code)
	}
	return fmt.Errorf("%s: %s", kerr.Name(code), *message)
}

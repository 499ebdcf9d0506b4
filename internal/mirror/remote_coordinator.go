package mirror

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
)

// A broker of 0.5.0 copies the offsets of its groups, but does not report them. During a rolling upgrade, the broker
// that makes the comparison reads those groups itself, with the requests of a client.

// reportFor returns both sides of the groups that another broker coordinates.
func (m *mirror) reportFor(tk *task.Task, broker int32, topics []string) ([]mirrorapi.Group, error) {
	c := &groupCopy{
		m: m, kind: planRound, link: m.link, topics: slices.Sorted(slices.Values(topics)),
		remote: &remoteCoordinator{broker, m.s.peer(peerKey{broker: broker, op: protocol.MirrorPlan})},
	}
	err := c.run(tk)
	for i := range c.result.Groups {
		if g := &c.result.Groups[i]; g.IsShare {
			g.Uncopied = fmt.Sprintf("broker %d runs a release that copies no share groups, so upgrade it", broker)
		}
	}
	return c.result.Groups, err
}

// coordinator returns the coordinator whose groups the round reads.
func (c *groupCopy) coordinator() groupReader {
	if c.remote != nil {
		return c.remote
	}
	return c.m.s.Groups
}

func (c *groupCopy) brokerID() int32 {
	if c.remote != nil {
		return c.remote.broker
	}
	return c.m.s.Config.NodeID
}

// remoteCoordinator is the groupReader of another broker. A request without a response gives NETWORK_EXCEPTION.
type remoteCoordinator struct {
	broker int32
	client *rpc.Client
}

// ListGroupsOf lists all of the broker's groups. One that it is still loading fails when its offsets are read.
func (r *remoteCoordinator) ListGroupsOf(_ []int32, done func([]protocol.ListGroupsResponseListedGroup, error)) {
	const versionWithStates = 4
	r.client.Send(protocol.NewListGroupsRequest(), versionWithStates, copyGroupsTimeout, func(resp protocol.Response, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		listed := resp.(*protocol.ListGroupsResponse)
		done(listed.Groups, kerr.FromCode(listed.ErrorCode))
	})
}

func (r *remoteCoordinator) OffsetFetch(ctx *rpc.Context, req *protocol.OffsetFetchRequest, done func(*protocol.OffsetFetchResponse)) {
	r.client.Send(req, ctx.APIVersion, copyGroupsTimeout, func(resp protocol.Response, err error) {
		if err != nil {
			resp = &protocol.OffsetFetchResponse{ErrorCode: kerr.NetworkException.Code}
		}
		done(resp.(*protocol.OffsetFetchResponse))
	})
}

func (r *remoteCoordinator) DescribeShareGroupOffsets(ctx *rpc.Context, req *protocol.DescribeShareGroupOffsetsRequest, done func(*protocol.DescribeShareGroupOffsetsResponse)) {
	r.client.Send(req, ctx.APIVersion, copyGroupsTimeout, func(resp protocol.Response, _ error) {
		described, _ := resp.(*protocol.DescribeShareGroupOffsetsResponse)
		if described == nil || len(described.Groups) != len(req.Groups) {
			described = &protocol.DescribeShareGroupOffsetsResponse{Groups: []protocol.DescribeShareGroupOffsetsResponseGroup{{ErrorCode: kerr.NetworkException.Code}}}
		}
		done(described)
	})
}

package admin

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// moveToController makes the active controller the client's home, if the nodes know one. That is needed when the
// active controller has changed, and in ZooKeeper mode, where a broker does not forward requests.
func (a *Client) moveToController(ctx context.Context) {
	_, id, err := a.listNodes(ctx)
	if address := a.node(id).Address; err == nil && address != "" {
		a.setHome(address)
	}
}

// notController reports whether a node has refused a whole request because it is not the controller.
// A request that has had any other result must not be sent again.
func notController(resp kmsg.Response) bool {
	var codes []int16
	switch r := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		for _, t := range r.Topics {
			codes = append(codes, t.ErrorCode)
		}
	case *kmsg.DeleteTopicsResponse:
		for _, t := range r.Topics {
			codes = append(codes, t.ErrorCode)
		}
	case *kmsg.CreatePartitionsResponse:
		for _, t := range r.Topics {
			codes = append(codes, t.ErrorCode)
		}
	case *kmsg.AlterUserSCRAMCredentialsResponse:
		for _, u := range r.Results {
			codes = append(codes, u.ErrorCode)
		}
	case *kmsg.IncrementalAlterConfigsResponse:
		for _, resource := range r.Resources {
			codes = append(codes, resource.ErrorCode)
		}
	case *kmsg.CreateACLsResponse:
		for _, result := range r.Results {
			codes = append(codes, result.ErrorCode)
		}
	case *kmsg.DeleteACLsResponse:
		for _, result := range r.Results {
			codes = append(codes, result.ErrorCode)
		}
	case *kmsg.UnregisterBrokerResponse:
		codes = append(codes, r.ErrorCode)
	case *kmsg.ElectLeadersResponse:
		if r.ErrorCode != 0 {
			return r.ErrorCode == kerr.NotController.Code
		}
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
	case *kmsg.AlterPartitionAssignmentsResponse:
		codes = append(codes, r.ErrorCode)
	case *kmsg.ListPartitionReassignmentsResponse:
		codes = append(codes, r.ErrorCode)
	case *kmsg.UpdateFeaturesResponse:
		codes = append(codes, r.ErrorCode)
	}
	return len(codes) > 0 && !slices.ContainsFunc(codes, func(code int16) bool { return code != kerr.NotController.Code })
}

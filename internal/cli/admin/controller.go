package admin

import (
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// controllerRetry is the pause before a request that got NOT_CONTROLLER is sent a third time, or later.
const controllerRetry = 200 * time.Millisecond

// followController repeats a request at the controller for as long as its response is NOT_CONTROLLER.
// A broker in ZooKeeper mode does not forward such requests, and the active controller can change.
// If no controller is found in time, the result is the last response.
func (a *Client) followController(ctx context.Context, call string, req kmsg.Request, resp kmsg.Response) (kmsg.Response, error) {
	for pause := time.Duration(0); notController(resp); pause = controllerRetry {
		select {
		case <-ctx.Done():
			return resp, nil
		case <-time.After(pause):
		}
		address := a.controllerAddress(ctx)
		if address == "" {
			continue
		}
		controller, err := New(a.Streams, address, a.Props)
		if err != nil {
			return nil, err
		}
		controller.Timeout = a.Timeout
		resp, err = controller.askSeeds(ctx, call, req)
		controller.Close()
		if err != nil {
			return nil, err
		}
	}
	return resp, nil
}

// controllerAddress returns "" while the nodes know no controller. Brokers get Metadata, because those
// before Kafka 2.8 lack DescribeCluster.
func (a *Client) controllerAddress(ctx context.Context) string {
	if a.Controllers {
		if cluster, err := a.DescribeCluster(ctx, false); err == nil {
			for _, n := range cluster.Brokers {
				if n.NodeID == cluster.ControllerID {
					return AddressOf(n)
				}
			}
		}
		return ""
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would ask for all
	if resp, err := req.RequestWith(ctx, a.kgo); err == nil {
		for _, b := range resp.Brokers {
			if b.NodeID == resp.ControllerID {
				return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
			}
		}
	}
	return ""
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

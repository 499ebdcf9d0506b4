package ottlatest

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// AwaitGroupStable waits until a group has exactly this many members and is not rebalancing. With 0
// members, it waits until the group exists and is empty. It works for classic, consumer, share and
// streams groups.
//
// A member looks up its position only after the group is stable. One that starts at the end, as
// Sarama's and Java's do by default, can therefore skip a record that is written next. Commit the
// group's offsets before it starts, as the example of [Cluster.AwaitConsumed] does.
func (c *Cluster) AwaitGroupStable(group string, members int) {
	c.t.Helper()
	c.await(fmt.Sprintf("wait until group %s is stable with %d members", group, members), func(k *client) error {
		if members < 0 {
			return permanent{errors.New("the number of members is negative")}
		}
		g, err := k.describeGroup(group)
		if err != nil {
			return err
		}
		if len(g.clientIDs) != members || g.state != "Stable" && g.state != "Empty" {
			return errors.New(g.String())
		}
		return nil
	})
}

// AwaitConsumed waits until a group has committed offsets past all that [Cluster.Records] returns
// for a topic. If the topic is written asynchronously, call [Cluster.AwaitRecords] first. Share
// groups commit no offsets, and are refused.
func (c *Cluster) AwaitConsumed(group, topic string) {
	c.t.Helper()
	operation := fmt.Sprintf("wait until group %s has consumed %s", group, topic)
	c.awaitMarkers(operation, topic)
	c.awaitReplication(topic)
	c.await(operation, func(k *client) error {
		lagErr := k.checkConsumed(group, topic)
		if lagErr == nil {
			return nil
		}
		g, err := k.describeGroup(group)
		switch {
		case err != nil:
			return fmt.Errorf("%w; %w", lagErr, err)
		case g.groupType == "share":
			return permanent{errors.New("it is a share group, which commits no offsets")}
		}
		return fmt.Errorf("%w; %s", lagErr, g)
	})
}

// checkConsumed reads what follows the committed offsets. Comparing them with the end offsets would
// not do, because most consumers never commit past a transaction marker.
func (k *client) checkConsumed(group, topic string) error {
	partitions, err := k.partitions(topic)
	if err != nil {
		return err
	}
	offsets, err := k.committedOffsets(group, topic)
	if err != nil {
		return err
	}
	var lags []string
	for _, p := range partitions {
		offset, hasCommitted := offsets[p.PartitionIndex]
		left, err := k.read(p, offset)
		switch {
		case err != nil:
			return err
		case len(left) == 0:
		case hasCommitted:
			lags = append(lags, fmt.Sprintf("%s has %d records from the committed offset %d on", p, len(left), offset))
		default:
			lags = append(lags, fmt.Sprintf("%s has %d records and no committed offset", p, len(left)))
		}
	}
	if len(lags) > 0 {
		return errors.New(strings.Join(lags, "; "))
	}
	return nil
}

func (k *client) committedOffsets(group, topic string) (map[int32]int64, error) {
	n, err := k.coordinator(group)
	if err != nil {
		return nil, err
	}
	resp, err := send[*protocol.OffsetFetchResponse](k, n, &protocol.OffsetFetchRequest{GroupId: group})
	if err != nil {
		return nil, err
	}
	offsets := map[int32]int64{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if t.Name == topic && p.CommittedOffset >= 0 {
				offsets[p.PartitionIndex] = p.CommittedOffset
			}
		}
	}
	return offsets, kerr.FromCode(resp.ErrorCode)
}

// coordinator returns a group's coordinator if it is responsive.
func (k *client) coordinator(group string) (*Node, error) {
	n, err := k.c.bestBroker()
	if err != nil {
		return nil, err
	}
	resp, err := send[*protocol.FindCoordinatorResponse](k, n, &protocol.FindCoordinatorRequest{Key: group})
	if err != nil {
		return nil, err
	}
	if err := responseError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, fmt.Errorf("find the coordinator: %w", err)
	}
	n = k.c.findNode(resp.NodeId)
	if n == nil || !n.isResponsive() {
		return nil, fmt.Errorf("the coordinator, broker %d, is not responsive", resp.NodeId)
	}
	return n, nil
}

type groupDescription struct {
	groupType, state string
	clientIDs        []string // one for each member
}

func (g groupDescription) String() string {
	return fmt.Sprintf("the %s group is %s with %d members %q", g.groupType, g.state, len(g.clientIDs), g.clientIDs)
}

func (k *client) describeGroup(group string) (g groupDescription, _ error) {
	n, err := k.coordinator(group)
	if err != nil {
		return g, err
	}
	resp, err := send[*protocol.ListGroupsResponse](k, n, protocol.NewListGroupsRequest())
	if err != nil {
		return g, err
	}
	if err := kerr.FromCode(resp.ErrorCode); err != nil {
		return g, err
	}
	for _, listed := range resp.Groups {
		if listed.GroupId == group {
			g.groupType = strings.ToLower(listed.GroupType)
			described, err := send[protocol.Response](k, n, describeRequest(g.groupType, group))
			if err == nil {
				err = kerr.FromCode(g.fill(described))
			}
			return g, err
		}
	}
	return g, errors.New("the group does not exist")
}

func describeRequest(groupType, group string) protocol.Request {
	ids := []string{group}
	switch groupType {
	case "consumer":
		return &protocol.ConsumerGroupDescribeRequest{GroupIds: ids}
	case "share":
		return &protocol.ShareGroupDescribeRequest{GroupIds: ids}
	case "streams":
		return &protocol.StreamsGroupDescribeRequest{GroupIds: ids}
	}
	return &protocol.DescribeGroupsRequest{Groups: ids}
}

// fill copies the state and the members from the response to a describeRequest.
func (g *groupDescription) fill(resp protocol.Response) (errorCode int16) {
	switch resp := resp.(type) {
	case *protocol.DescribeGroupsResponse:
		errorCode = resp.Groups[0].ErrorCode
		g.state = resp.Groups[0].GroupState
		for _, m := range resp.Groups[0].Members {
			g.clientIDs = append(g.clientIDs, m.ClientId)
		}
	case *protocol.ConsumerGroupDescribeResponse:
		errorCode = resp.Groups[0].ErrorCode
		g.state = resp.Groups[0].GroupState
		for _, m := range resp.Groups[0].Members {
			g.clientIDs = append(g.clientIDs, m.ClientId)
		}
	case *protocol.ShareGroupDescribeResponse:
		errorCode = resp.Groups[0].ErrorCode
		g.state = resp.Groups[0].GroupState
		for _, m := range resp.Groups[0].Members {
			g.clientIDs = append(g.clientIDs, m.ClientId)
		}
	case *protocol.StreamsGroupDescribeResponse:
		errorCode = resp.Groups[0].ErrorCode
		g.state = resp.Groups[0].GroupState
		for _, m := range resp.Groups[0].Members {
			g.clientIDs = append(g.clientIDs, m.ClientId)
		}
	}
	return errorCode
}

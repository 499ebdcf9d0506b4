package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// checkVersion returns an error if a request has a value that its negotiated version cannot carry. franz-go would
// leave the field out, and the node would then do something else than the user has asked for.
//
// Package protocol knows which fields Kafka marks as ignorable, and its encoder refuses to lose any other. So the
// request is translated into that package's type through the versions that could have a further field, and is then
// encoded in the negotiated one.
func checkVersion(req kmsg.Request) *Error {
	schema, negotiated := protocol.Lookup(req.Key()), req.GetVersion()
	if _, isPrivate := req.(*privateRequest); isPrivate || schema == nil {
		return nil
	}
	defer req.SetVersion(negotiated)
	versions := []int16{min(schema.Max, req.MaxVersion()), schema.Min} // the newest version has the added fields, and the oldest the removed ones
	if req.Key() == protocol.KeyMetadata {
		versions = append(versions, 10) // only versions 8 to 10 have IncludeClusterAuthorizedOperations
	}
	for _, version := range versions {
		if version == negotiated {
			continue
		}
		req.SetVersion(version)
		message := protocol.NewRequest(req.Key())
		if message.Decode(wire.NewDecoder(req.AppendTo(nil)), version) != nil {
			continue // for example, this version forbids a null that the negotiated one allows
		}
		option := newerValue(message, negotiated)
		if option == "" {
			clearOtherForm(message, req)
			_, err := message.Encode(nil, clamp(negotiated, schema.Min, schema.Max))
			if lost, ok := errors.AsType[wire.LostField](err); ok {
				option = string(lost)
			}
		}
		if option != "" {
			return &Error{kerr.UnsupportedVersion.Code, fmt.Sprintf("the node does not support %s in version %d of %s, so the request was not sent; "+
				"leave out the option that needs it, or upgrade the cluster", option, negotiated, schema.Name)}
		}
	}
	return nil
}

// firstVersionOfTime has the version of ListOffsets that has introduced each special time. An older broker takes such
// a value for an ordinary timestamp, and returns a wrong offset.
var firstVersionOfTime = map[string]int16{"max-timestamp": 7, "earliest-local": 8, "latest-tiered": 9, "earliest-pending-upload": 11}

// newerValue names a value that fits its field in a version, but has its meaning only in later ones.
func newerValue(message protocol.Request, version int16) string {
	m, ok := message.(*protocol.ListOffsetsRequest)
	if !ok {
		return ""
	}
	for name, first := range firstVersionOfTime {
		for _, t := range m.Topics {
			if version < first && slices.ContainsFunc(t.Partitions, func(p protocol.ListOffsetsRequestListOffsetsPartition) bool { return p.Timestamp == OffsetTimes[name] }) {
				return "the time " + name
			}
		}
	}
	return ""
}

// clearOtherForm empties the fields whose meaning the request keeps in the versions that lack them. For example,
// FindCoordinator has one key up to version 3 and a list afterwards, and the caller fills in both.
func clearOtherForm(message protocol.Request, req kmsg.Request) {
	switch r := req.(type) {
	case *kmsg.FindCoordinatorRequest:
		if len(r.CoordinatorKeys) > 0 && r.CoordinatorKey == r.CoordinatorKeys[0] {
			m := message.(*protocol.FindCoordinatorRequest)
			m.Key, m.CoordinatorKeys = "", nil
		}
	case *kmsg.OffsetFetchRequest:
		m := message.(*protocol.OffsetFetchRequest)
		hasBothForms := len(r.Groups) > 0 && r.Group == r.Groups[0].Group && len(r.Topics) == len(r.Groups[0].Topics)
		if hasBothForms {
			m.GroupId, m.Groups = "", nil
		}
		if hasBothForms || r.Topics == nil { // nil is franz-go's default, and no choice of the caller's
			m.Topics = []protocol.OffsetFetchRequestTopic{}
		}
	case fencedIfKnown:
		message.(*protocol.DescribeClusterRequest).IncludeFencedBrokers = false
	case *kmsg.DeleteTopicsRequest:
		if len(r.TopicNames) == len(r.Topics) {
			message.(*protocol.DeleteTopicsRequest).Topics = nil
		}
	case *kmsg.FetchRequest:
		if r.ReplicaID == r.ReplicaState.ID {
			m := message.(*protocol.FetchRequest)
			m.ReplicaId, m.ReplicaState = -1, protocol.NewFetchRequestReplicaState()
		}
	case *kmsg.CreateDelegationTokenRequest:
		if r.OwnerPrincipalType == nil && r.OwnerPrincipalName == nil { // the caller owns the token, as in older versions
			m := message.(*protocol.CreateDelegationTokenRequest)
			m.OwnerPrincipalType, m.OwnerPrincipalName = new(""), new("")
		}
	case *kmsg.ListGroupsRequest: // a broker without this filter has only classic groups
		if slices.ContainsFunc(r.TypesFilter, func(kind string) bool { return strings.EqualFold(kind, "classic") }) {
			message.(*protocol.ListGroupsRequest).TypesFilter = nil
		}
	case *kmsg.ListConfigResourcesRequest: // version 0 lists the subscriptions of client metrics, and nothing else
		if slices.Equal(r.ResourceTypes, []int8{int8(kmsg.ConfigResourceTypeClientMetrics)}) {
			message.(*protocol.ListConfigResourcesRequest).ResourceTypes = nil
		}
	}
}

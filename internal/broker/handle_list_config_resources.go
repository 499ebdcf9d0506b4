package broker

import (
	"slices"
	"strconv"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// listedTypes are the resource types that can be listed, in the order of the response.
var listedTypes = []int8{
	image.ResourceGroup, image.ResourceClientMetrics, image.ResourceBrokerLogger, image.ResourceBroker, image.ResourceTopic,
}

// ListConfigResources handles API key 74, versions 0–1. v0 lists client metrics subscriptions
// (KIP-714). v1 lists the resources of the requested types, or of all types (KIP-1142): existing
// topics and brokers, and the groups and subscriptions that have configs.
//
// Error: UNSUPPORTED_VERSION for a type that cannot be listed.
func (b *Broker) ListConfigResources(
	ctx *rpc.Context, req *protocol.ListConfigResourcesRequest, respond func(*protocol.ListConfigResourcesResponse),
) {
	resp := protocol.NewListConfigResourcesResponse()
	types := req.ResourceTypes
	switch {
	case ctx.APIVersion == 0:
		types = []int8{image.ResourceClientMetrics}
	case len(types) == 0:
		types = listedTypes
	}
	for _, t := range types {
		if !slices.Contains(listedTypes, t) {
			resp.ErrorCode = kerr.UnsupportedVersion.Code
			respond(resp)
			return
		}
	}
	img := b.Image()
	add := func(resourceType int8, name string) {
		resp.ConfigResources = append(resp.ConfigResources,
			protocol.ListConfigResourcesResponseConfigResource{ResourceName: name, ResourceType: resourceType})
	}
	for _, resourceType := range listedTypes {
		if !slices.Contains(types, resourceType) {
			continue
		}
		switch resourceType {
		case image.ResourceTopic:
			for t := range img.Topics.All() {
				add(resourceType, t.Name)
			}
		case image.ResourceBroker, image.ResourceBrokerLogger:
			for broker := range img.Cluster.Brokers() {
				add(resourceType, strconv.Itoa(int(broker.ID)))
			}
		default:
			for r := range img.Configs.All() {
				if r.Type == resourceType {
					add(resourceType, r.Name)
				}
			}
		}
	}
	respond(resp)
}

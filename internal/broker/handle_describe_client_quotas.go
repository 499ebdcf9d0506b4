package broker

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// The match types of a filter component.
const (
	matchExact     int8 = 0
	matchDefault   int8 = 1
	matchSpecified int8 = 2 // any name, including the default
)

// quotaFilter selects quota entities.
type quotaFilter struct {
	exactNames   map[string]*string // entity type → required name; nil selects the default entity
	anyNameTypes map[string]bool    // entity types that must be present, with any name
	strict       bool               // the entity must have no other types
}

// DescribeClientQuotas handles API key 48, versions 0–1 (KIP-546).
//
// Errors: INVALID_REQUEST for a repeated entity type, a name that does not fit the match type, or
// ip combined with another type; UNSUPPORTED_VERSION for an unknown entity type.
func (b *Broker) DescribeClientQuotas(
	_ *rpc.Context, req *protocol.DescribeClientQuotasRequest, respond func(*protocol.DescribeClientQuotasResponse),
) {
	resp := protocol.NewDescribeClientQuotasResponse()
	filter, code, message := newQuotaFilter(req)
	if code != nil {
		resp.ErrorCode, resp.ErrorMessage, resp.Entries = code.Code, &message, nil
		respond(resp)
		return
	}
	resp.Entries = []protocol.DescribeClientQuotasResponseEntryData{}
	for q := range b.Image().ClientQuotas.All() {
		if filter.matches(q.Entity) {
			resp.Entries = append(resp.Entries, describedQuota(q))
		}
	}
	respond(resp)
}

func newQuotaFilter(req *protocol.DescribeClientQuotasRequest) (f quotaFilter, code *kerr.Error, message string) {
	f = quotaFilter{map[string]*string{}, map[string]bool{}, req.Strict}
	invalid := func(format string, args ...any) (quotaFilter, *kerr.Error, string) {
		return f, kerr.InvalidRequest, fmt.Sprintf(format, args...)
	}
	for _, c := range req.Components {
		switch {
		case c.EntityType == "":
			return invalid("quota filter: an entity type is empty; use user, client-id or ip")
		case f.hasType(c.EntityType):
			return invalid("quota filter: entity type %s is listed twice", c.EntityType)
		case c.EntityType != "user" && c.EntityType != "client-id" && c.EntityType != "ip":
			return f, kerr.UnsupportedVersion,
				"quota filter: entity type " + c.EntityType + " is unknown; use user, client-id or ip"
		}
		switch c.MatchType {
		case matchExact:
			if c.Match == nil {
				return invalid("quota filter: an exact match on %s needs a name", c.EntityType)
			}
			f.exactNames[c.EntityType] = c.Match
		case matchDefault:
			if c.Match != nil {
				return invalid("quota filter: a match on the default %s takes no name", c.EntityType)
			}
			f.exactNames[c.EntityType] = nil
		case matchSpecified:
			if c.Match != nil {
				return invalid("quota filter: a match on any %s takes no name", c.EntityType)
			}
			f.anyNameTypes[c.EntityType] = true
		default:
			return invalid("quota filter: match type %d for %s is unknown; use 0 (exact), 1 (default) or 2 (any)",
				c.MatchType, c.EntityType)
		}
	}
	if f.hasType("ip") && (f.hasType("user") || f.hasType("client-id")) {
		return invalid("quota filter: ip quotas are separate from user and client-id quotas; describe them in two requests")
	}
	return f, nil, ""
}

func (f *quotaFilter) hasType(entityType string) bool {
	_, exact := f.exactNames[entityType]
	return exact || f.anyNameTypes[entityType]
}

func (f *quotaFilter) matches(entity []image.QuotaEntity) bool {
	if len(f.exactNames) == 0 && len(f.anyNameTypes) == 0 {
		return !f.strict
	}
	matchedTypes := 0
	for _, component := range entity {
		name, exact := f.exactNames[component.Type]
		switch {
		case exact && sameName(name, component.Name), f.anyNameTypes[component.Type]:
			matchedTypes++
		case exact || f.strict:
			return false
		}
	}
	return matchedTypes == len(f.exactNames)+len(f.anyNameTypes)
}

func sameName(a, b *string) bool { return a == nil && b == nil || a != nil && b != nil && *a == *b }

func describedQuota(q *image.ClientQuota) protocol.DescribeClientQuotasResponseEntryData {
	var e protocol.DescribeClientQuotasResponseEntryData
	for _, p := range q.Entity {
		e.Entity = append(e.Entity, protocol.DescribeClientQuotasResponseEntityData{EntityType: p.Type, EntityName: p.Name})
	}
	for _, k := range keysInKafkasOrder(q.Values) {
		e.Values = append(e.Values, protocol.DescribeClientQuotasResponseValueData{Key: k, Value: q.Values[k]})
	}
	return e
}

// keysInKafkasOrder lists the keys as the hash table of Kafka's broker does, on which some clients'
// tests rely. The order changes when the table grows for a fourth key.
func keysInKafkasOrder(values map[string]float64) []string {
	const producer = "producer_byte_rate"
	keys := slices.Sorted(maps.Keys(values))
	i := slices.Index(keys, producer)
	if i < 0 {
		return keys
	}
	others := slices.Delete(keys, i, i+1)
	if len(values) < 4 {
		return append(others, producer)
	}
	return slices.Insert(others, 0, producer)
}

package quotas

import (
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
)

// entity is what a quota applies to, such as one client id of one user (Kafka's ClientQuotaEntity).
// It has at most one part of each type (user, client-id or ip), sorted by type. A nil name stands
// for the default entity of that type.
type entity []metadata.ClientQuotaRecordEntityData

// entityOf builds an entity from the parts in a request. If a type occurs twice, the last part
// wins.
func entityOf(parts []protocol.AlterClientQuotasRequestEntityData) entity {
	var e entity
	seen := map[string]bool{}
	for _, p := range slices.Backward(parts) {
		if seen[p.EntityType] {
			continue
		}
		seen[p.EntityType] = true
		e = append(e, metadata.ClientQuotaRecordEntityData{EntityType: p.EntityType, EntityName: p.EntityName})
	}
	return e.sorted()
}

// sorted sorts e in place by type, and returns it.
func (e entity) sorted() entity {
	slices.SortFunc(e, func(a, b metadata.ClientQuotaRecordEntityData) int {
		return strings.Compare(a.EntityType, b.EntityType)
	})
	return e
}

// key returns the canonical text of an entity. Names are quoted, so distinct entities have distinct
// keys.
func (e entity) key() string { return e.format(strconv.Quote) }

// String names the entity in messages, as in "client-id=app,user=<default>".
func (e entity) String() string { return e.format(func(s string) string { return s }) }

func (e entity) format(quote func(string) string) string {
	parts := make([]string, len(e))
	for i, p := range e {
		name := "<default>"
		if p.EntityName != nil {
			name = quote(*p.EntityName)
		}
		parts[i] = quote(p.EntityType) + "=" + name
	}
	return strings.Join(parts, ",")
}

type entityResult = protocol.AlterClientQuotasResponseEntryData

// result returns the entity's entry in an AlterClientQuotas response. err is nil for a success.
func (e entity) result(err error) entityResult {
	var r entityResult
	r.ErrorCode, r.ErrorMessage = operation.CodeAndMessage(err)
	for _, p := range e {
		r.Entity = append(r.Entity,
			protocol.AlterClientQuotasResponseEntityData{EntityType: p.EntityType, EntityName: p.EntityName})
	}
	return r
}

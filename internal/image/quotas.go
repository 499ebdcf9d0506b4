package image

import (
	"cmp"
	"encoding/binary"
	"iter"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/metadata"
)

// QuotaEntity is one component of a quota's entity: a user, a client id or an IP address. A nil
// Name stands for the default.
type QuotaEntity struct {
	Type string
	Name *string
}

// ClientQuota holds the quotas of one entity.
type ClientQuota struct {
	Entity []QuotaEntity // sorted by type
	Values map[string]float64
}

// ClientQuotas is Kafka's ClientQuotasImage: the quotas by entity.
type ClientQuotas struct{ byEntity *table[string, *ClientQuota] }

// All iterates over the quotas in a fixed order. The caller must not modify them.
func (q *ClientQuotas) All() iter.Seq[*ClientQuota] {
	if q == nil {
		return values[string, *ClientQuota](nil)
	}
	return values(q.byEntity)
}

// Get returns the quotas of an entity, or nil. The order of the components does not matter.
func (q *ClientQuotas) Get(entity ...QuotaEntity) map[string]float64 {
	if q == nil {
		return nil
	}
	if v, _ := q.byEntity.get(quotaKey(sortedEntity(entity))); v != nil {
		return v.Values
	}
	return nil
}

func sortedEntity(entity []QuotaEntity) []QuotaEntity {
	return slices.SortedFunc(slices.Values(entity), func(a, b QuotaEntity) int { return cmp.Compare(a.Type, b.Type) })
}

// quotaKey encodes a sorted entity as a unique map key.
func quotaKey(entity []QuotaEntity) string {
	var b []byte
	for _, e := range entity {
		b = binary.AppendUvarint(b, uint64(len(e.Type)))
		b = append(b, e.Type...)
		if e.Name == nil {
			b = append(b, 0)
			continue
		}
		b = append(b, 1)
		b = binary.AppendUvarint(b, uint64(len(*e.Name)))
		b = append(b, *e.Name...)
	}
	return string(b)
}

// quotasDelta holds the changes to the quotas since the base image.
type quotasDelta struct {
	tableDelta[string, *ClientQuota]
}

func newQuotasDelta(base *ClientQuotas) *quotasDelta {
	d := &quotasDelta{}
	if base != nil {
		d.base = base.byEntity
	}
	return d
}

func (d *quotasDelta) apply() *ClientQuotas { return &ClientQuotas{d.current()} }

func (d *quotasDelta) replay(r *metadata.ClientQuotaRecord) {
	entity := make([]QuotaEntity, 0, len(r.Entity))
	for _, e := range r.Entity {
		entity = append(entity, QuotaEntity{e.EntityType, e.EntityName})
	}
	entity = sortedEntity(entity)
	key := quotaKey(entity)
	next := &ClientQuota{Entity: entity, Values: map[string]float64{}}
	if old, ok := d.get(key); ok {
		next.Values = maps.Clone(old.Values)
	}
	if r.Remove {
		delete(next.Values, r.Key)
	} else {
		next.Values[r.Key] = r.Value
	}
	if len(next.Values) > 0 {
		putRow(&d.tableDelta, key, next)
	} else {
		deleteRow(&d.tableDelta, key)
	}
}

func (d *quotasDelta) diffAgainst(next *ClientQuotas) {
	if next == nil {
		next = &ClientQuotas{}
	}
	replaceRows(&d.tableDelta, next.byEntity, func(a, b *ClientQuota) bool { return maps.Equal(a.Values, b.Values) })
}

// ClientQuotas returns the entities whose quotas were set or removed, in a fixed order.
func (d *Delta) ClientQuotas() (entities [][]QuotaEntity) {
	if d.quotas == nil {
		return nil
	}
	for _, key := range changedKeys(&d.quotas.tableDelta) {
		before, _ := d.quotas.base.get(key)
		after, _ := d.quotas.get(key)
		if q := cmp.Or(after, before); q != nil {
			entities = append(entities, q.Entity)
		}
	}
	return entities
}

// ProducerIDs is Kafka's ProducerIdsImage. Next is the first producer id that has not been
// allocated.
type ProducerIDs struct{ Next int64 }

package configs

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
)

// Operations of IncrementalAlterConfigs.
const (
	OpSet      int8 = 0
	OpDelete   int8 = 1
	OpAppend   int8 = 2
	OpSubtract int8 = 3
)

// Alteration is one operation on one setting.
type Alteration struct {
	Key   string
	Op    int8
	Value *string
}

// CheckAlterations rejects a malformed list of alterations. It needs no metadata, so it runs before
// the request is queued.
func CheckAlterations(res Resource, alterations []Alteration) error {
	seen := map[string]bool{}
	var nullKeys []string
	for _, a := range alterations {
		if seen[a.Key] {
			return operation.Rejectf(kerr.InvalidRequest,
				"%s: the request changes %s twice; list each setting once", res, a.Key)
		}
		seen[a.Key] = true
		if a.Value == nil && a.Op != OpDelete {
			nullKeys = append(nullKeys, a.Key)
		}
		if a.Op < OpSet || a.Op > OpSubtract {
			return operation.Rejectf(kerr.InvalidRequest,
				"%s: operation %d on %s is unknown; use SET, DELETE, APPEND or SUBTRACT", res, a.Op, a.Key)
		}
	}
	if len(nullKeys) > 0 {
		return operation.Rejectf(kerr.InvalidRequest,
			"%s: the request has no value for %s; give one, or delete the setting", res, strings.Join(nullKeys, ", "))
	}
	return nil
}

// AlterIncremental returns the records that apply all alterations to a resource, or an error and no
// records. isNewTopic is set for a topic that the same request creates. forwarded is set if a
// broker has already validated the request.
func (m *Manager) AlterIncremental(res Resource, alterations []Alteration,
	isNewTopic, forwarded bool) ([]metadata.Versioned, error) {
	var records []metadata.Versioned
	for _, a := range alterations {
		current, wasSet := m.value(res, a.Key)
		next, isSet := current, wasSet
		switch a.Op {
		case OpSet:
			next, isSet = "", a.Value != nil
			if isSet {
				next = *a.Value
			}
		case OpDelete:
			next, isSet = "", false
		case OpAppend, OpSubtract:
			def := config.Lookup(scopeOf(res.Type), a.Key)
			if def == nil || def.Type != config.TypeList {
				return nil, invalid(res, "%s is not a list, so it has no items to append or subtract; set it instead",
					a.Key)
			}
			if !wasSet && !def.Null {
				next = def.Default
			}
			next, isSet = EditList(next, a), true
		}
		// An unchanged broker setting is written too, because the record makes brokers reload files
		// such as keystores (KAFKA-14136).
		if wasSet == isSet && current == next && res.Type != Broker {
			continue
		}
		records = append(records, Record(res, a.Key, next, isSet))
	}
	if err := cmp.Or(m.checkMirrored(res, records), m.validate(res, records, nil, isNewTopic, forwarded)); err != nil {
		return nil, err
	}
	return records, nil
}

// EditList applies an APPEND or a SUBTRACT to a comma-separated list. Appending an item that is
// present, or subtracting one that is not, changes nothing.
func EditList(list string, a Alteration) string {
	items := splitNonEmpty(list)
	value := ""
	if a.Value != nil {
		value = *a.Value
	}
	if a.Op == OpSubtract {
		return strings.Join(withoutItems(items, strings.Split(value, ",")), ",")
	}
	isListed := map[string]bool{}
	for _, item := range items {
		isListed[item] = true
	}
	for item := range strings.SplitSeq(value, ",") {
		if !isListed[item] {
			items = append(items, item)
		}
		isListed[item] = true
	}
	return strings.Join(items, ",")
}

// withoutItems removes the first occurrence of an item for each time that it is subtracted.
func withoutItems(items, subtracted []string) []string {
	counts := map[string]int{}
	for _, item := range subtracted {
		counts[item]++
	}
	return slices.DeleteFunc(items, func(item string) bool {
		counts[item]--
		return counts[item] >= 0
	})
}

func splitNonEmpty(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

// Replace returns the records that make the given settings the only ones of a resource. It
// implements the legacy AlterConfigs.
func (m *Manager) Replace(res Resource, alterations []Alteration, forwarded bool) ([]metadata.Versioned, error) {
	var listedChanges, unlistedDeletions []metadata.Versioned
	listed := map[string]bool{}
	for _, a := range alterations {
		listed[a.Key] = true
		current, wasSet := m.value(res, a.Key)
		next, isSet := "", a.Value != nil
		if isSet {
			next = *a.Value
		}
		if wasSet != isSet || current != next || res.Type == Broker {
			listedChanges = append(listedChanges, Record(res, a.Key, next, isSet))
		}
	}
	if settings, ok := m.byResource.Get(res); ok {
		for key := range settings.All() {
			if !listed[key] && !outlivesReplace(res, key) {
				unlistedDeletions = append(unlistedDeletions, Record(res, key, "", false))
			}
		}
	}
	if err := m.validate(res, listedChanges, unlistedDeletions, false, forwarded); err != nil {
		return nil, err
	}
	records := slices.Concat(listedChanges, unlistedDeletions)
	if err := m.checkMirrored(res, records); err != nil {
		return nil, err
	}
	return records, nil
}

// ClearELRRecords returns a ClearElrRecord for each change of min.insync.replicas among records.
// The eligible leader replicas (ELR) must be cleared because they were chosen under the old value,
// and may not hold all committed records under the new one.
func (m *Manager) ClearELRRecords(records []metadata.Versioned) []metadata.Versioned {
	if !m.features.ELREnabled() {
		return nil
	}
	var clears []metadata.Versioned
	for _, v := range records {
		r, ok := v.Record.(*metadata.ConfigRecord)
		if !ok || r.Name != minISRKey {
			continue
		}
		rec := metadata.NewClearElrRecord()
		if r.ResourceType == Topic {
			rec.TopicName = r.ResourceName
		}
		clears = append(clears, metadata.Versioned{Record: rec})
	}
	return clears
}

// PrepareForELR returns the records that must precede enabling the ELR feature. They set a
// cluster-wide min.insync.replicas and delete the per-broker values, so that the controller and all
// brokers use the same value.
func (m *Manager) PrepareForELR() []metadata.Versioned {
	var records []metadata.Versioned
	allBrokers := Resource{Broker, ClusterDefault}
	if _, ok := m.value(allBrokers, minISRKey); !ok {
		records = append(records, m.ClusterMinISRRecord())
	}
	for res, settings := range m.byResource.All() {
		if res.Type == Broker && res.Name != ClusterDefault && settings.Has(minISRKey) {
			records = append(records, Record(res, minISRKey, "", false))
		}
	}
	return records
}

// ClusterMinISRRecord returns a record that makes the min.insync.replicas of this controller's file,
// or else of the brokers' files, the cluster-wide value.
func (m *Manager) ClusterMinISRRecord() metadata.Versioned {
	return Record(Resource{Broker, ClusterDefault}, minISRKey, m.staticMinISR(), true)
}

package restore

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// perRequest stays below the controller's limit for one batch of records.
const perRequest = 1000

func errorOf(code int16, message *string) error {
	if code == kerr.None {
		return nil
	}
	return fmt.Errorf("%w: %.200q", kerr.FromCode(code), *cmp.Or(message, new("")))
}

// restoreDeleteRetention gives the promoted topics the value that was withheld from the mirror.
func (r *run) restoreDeleteRetention() error {
	if err := r.persist(func() error { return r.alterTopics(r.plan.Topics, false /* validateOnly */, deleteRetention) }); err != nil {
		return fmt.Errorf("cannot set %s of the restored topics, which needs AlterConfigs on them: %w", deleteRetention, err)
	}
	return nil
}

// alterTopics gives topics the checkpoint's values of some settings. A validation passes for a topic that
// does not exist yet, because brokers check the user's rights first.
func (r *run) alterTopics(all []*Topic, validateOnly bool, keys ...string) error {
	for topics := range slices.Chunk(all, perRequest) {
		req := &protocol.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly}
		for _, t := range topics {
			resource := protocol.IncrementalAlterConfigsRequestAlterConfigsResource{ResourceType: topicResource, ResourceName: t.Name}
			for _, key := range keys {
				if value := t.Setting(key); value != "" {
					resource.Configs = append(resource.Configs, protocol.IncrementalAlterConfigsRequestAlterableConfig{Name: key, Value: &value})
				}
			}
			if len(resource.Configs) > 0 {
				req.Resources = append(req.Resources, resource)
			}
		}
		if err := r.alter(req); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) alter(req *protocol.IncrementalAlterConfigsRequest) error {
	resp, err := ask[*protocol.IncrementalAlterConfigsResponse](r.destination, req, 1)
	if err != nil {
		return err
	}
	for _, result := range resp.Responses {
		isAwaited := req.ValidateOnly && result.ErrorCode == kerr.UnknownTopicOrPartition.Code
		if err := errorOf(result.ErrorCode, result.ErrorMessage); err != nil && !isAwaited {
			return fmt.Errorf("topic %s: %w", result.ResourceName, err)
		}
	}
	return nil
}

var errNoAuthorizer = errors.New("the cluster has no authorizer, so it cannot take ACLs; set authorizer.class.name, or leave --acls out")

func (r *run) restoreACLs() error {
	for bindings := range slices.Chunk(r.plan.ACLs, perRequest) {
		req := &protocol.CreateAclsRequest{}
		for _, b := range bindings {
			req.Creations = append(req.Creations, protocol.CreateAclsRequestAclCreation{
				ResourceType: b.ResourceType, ResourceName: b.ResourceName, ResourcePatternType: b.PatternType,
				Principal: b.Principal, Host: b.Host, Operation: b.Operation, PermissionType: b.Permission,
			})
		}
		resp, err := ask[*protocol.CreateAclsResponse](r.destination, req, 3)
		for i := 0; err == nil && i < len(resp.Results); i++ {
			err = errorOf(resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage)
		}
		if errors.Is(err, kerr.SecurityDisabled) {
			return errNoAuthorizer
		} else if err != nil {
			return fmt.Errorf("cannot create the ACLs: %w", err)
		}
	}
	return nil
}

// QuotaEntity prints an entity as its types and names.
func QuotaEntity(names map[string]*string) string {
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(names)) {
		if name := names[kind]; name == nil {
			parts = append(parts, "default "+kind)
		} else {
			parts = append(parts, fmt.Sprintf("%s %q", kind, *name))
		}
	}
	return strings.Join(parts, ", ")
}

// restoreQuotas sets the quotas that the cluster does not have, and names those that it has with another value.
func (r *run) restoreQuotas() error { return r.alterQuotas(false /* validateOnly */) }

func (r *run) alterQuotas(validateOnly bool) error {
	if len(r.plan.Quotas) == 0 {
		return nil
	}
	existing, err := r.destination.quotas()
	if err != nil {
		return fmt.Errorf("cannot read the cluster's quotas: %w", err)
	}
	for quotas := range slices.Chunk(r.plan.Quotas, perRequest) {
		req := &protocol.AlterClientQuotasRequest{ValidateOnly: validateOnly}
		for _, q := range quotas {
			if entry := r.missingQuotas(q, existing[QuotaEntity(q.Entity)]); len(entry.Ops) > 0 {
				req.Entries = append(req.Entries, entry)
			}
		}
		resp, err := ask[*protocol.AlterClientQuotasResponse](r.destination, req, 1)
		for i := 0; err == nil && i < len(resp.Entries); i++ {
			err = errorOf(resp.Entries[i].ErrorCode, resp.Entries[i].ErrorMessage)
		}
		if err != nil {
			return fmt.Errorf("cannot set the quotas: %w", err)
		}
	}
	return nil
}

func (r *run) missingQuotas(q *archive.Quota, existing map[string]float64) (entry protocol.AlterClientQuotasRequestEntryData) {
	for _, kind := range slices.Sorted(maps.Keys(q.Entity)) {
		entry.Entity = append(entry.Entity, protocol.AlterClientQuotasRequestEntityData{EntityType: kind, EntityName: q.Entity[kind]})
	}
	for _, key := range slices.Sorted(maps.Keys(q.Values)) {
		if value, exists := existing[key]; !exists {
			entry.Ops = append(entry.Ops, protocol.AlterClientQuotasRequestOpData{Key: key, Value: q.Values[key]})
		} else if value != q.Values[key] {
			r.noteOnce(fmt.Sprintf("The quota %s of %s stays at %.10g; the checkpoint has %.10g.", key, QuotaEntity(q.Entity), value, q.Values[key]))
		}
	}
	return entry
}

// quotas returns the cluster's quotas by QuotaEntity.
func (d *destination) quotas() (map[string]map[string]float64, error) {
	resp, err := ask[*protocol.DescribeClientQuotasResponse](d, &protocol.DescribeClientQuotasRequest{}, 1)
	if err != nil {
		return nil, err
	}
	all := map[string]map[string]float64{}
	for _, entry := range resp.Entries {
		names, values := map[string]*string{}, map[string]float64{}
		for _, e := range entry.Entity {
			names[e.EntityType] = e.EntityName
		}
		for _, v := range entry.Values {
			values[v.Key] = v.Value
		}
		all[QuotaEntity(names)] = values
	}
	return all, errorOf(resp.ErrorCode, resp.ErrorMessage)
}

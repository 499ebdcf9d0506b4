package backup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// errNoClusterAccess does not fail a single run, because managed services
// grant nobody these rights.
var errNoClusterAccess = errors.New("the cluster refuses to list them; grant the user Describe and DescribeConfigs on the cluster")

// isRefusal reports whether every broker would respond with an error.
func isRefusal(err error) bool {
	return errors.Is(err, source.ErrNoAuthorizer) || errors.Is(err, source.ErrClusterDenied) ||
		errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, rpc.ErrUnsupportedVersion)
}

// isRead reports whether a section has been read, and otherwise notes why the checkpoint keeps the last one's.
func (r *round) isRead(section archive.Section, err error) bool {
	switch {
	case err == nil, errors.Is(err, source.ErrNoAuthorizer):
		return true
	case section == archive.GroupSettings && (isRefusal(err) || errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.InvalidRequest)):
		r.checkpoint.Stale[section] = "the cluster refuses to describe them; grant the user DescribeConfigs on the groups"
	case isRefusal(err):
		r.checkpoint.Stale[section] = errNoClusterAccess.Error()
	default:
		err = fmt.Errorf("cannot read the %s: %w", section, err)
		r.checkpoint.Stale[section] = err.Error()
		r.unread = cmp.Or(r.unread, err)
	}
	return false
}

// readAccess gives the checkpoint the cluster's ACLs and quotas.
func (r *round) readAccess() {
	state := &r.checkpoint.State
	if bindings, err := anyBroker(r, r.cluster.ACLs); r.isRead(archive.ACLs, err) {
		state.ACLs = archive.Table[acl.Binding]{}
		for _, b := range bindings {
			key := fmt.Sprintf("%d %d %q %q %q %d %d", b.ResourceType, b.PatternType, b.ResourceName, b.Principal, b.Host, b.Operation, b.Permission)
			state.ACLs[key] = &b
		}
	}
	if entries, err := anyBroker(r, r.cluster.Quotas); r.isRead(archive.Quotas, err) {
		state.Quotas = archive.Table[archive.Quota]{}
		for _, entry := range entries {
			q := quotaOf(entry)
			key, _ := json.Marshal(q.Entity) // a map of strings always encodes, with its keys sorted
			state.Quotas[string(key)] = q
		}
	}
}

func quotaOf(entry protocol.DescribeClientQuotasResponseEntryData) *archive.Quota {
	q := &archive.Quota{Entity: map[string]*string{}, Values: map[string]float64{}}
	for _, e := range entry.Entity {
		q.Entity[e.EntityType] = e.EntityName
	}
	for _, v := range entry.Values {
		q.Values[v.Key] = min(v.Value, math.MaxFloat64) // JSON has no infinity
		if math.IsNaN(v.Value) || v.Value < 0 {
			delete(q.Values, v.Key)
		}
	}
	return q
}

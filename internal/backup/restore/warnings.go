package restore

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/mirror/api"
)

// restoreTerms rewords the mirror's findings, whose source is the checkpoint.
var restoreTerms = strings.NewReplacer(
	"at the source", "in the checkpoint", "at the destination", "in the cluster", "the source", "the checkpoint", "the destination", "the cluster",
)

// knownSettings returns the settings that Ottla has, and warns of the others, which another product has stored.
func (p *Plan) knownSettings(scope config.Scope, owner string, settings map[string]string) map[string]string {
	known := maps.Clone(settings)
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if config.Lookup(scope, key) == nil && !isWithheld(key) {
			delete(known, key)
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s had %s=%s, which is left out because Ottla has no such setting", owner, key, settings[key]))
		}
	}
	return known
}

// warnOfFewerReplicas takes the topics that the mirror would create.
func (p *Plan) warnOfFewerReplicas(planned []api.PlannedTopic) {
	for _, at := range planned {
		if t := p.byName[at.Name]; t != nil && int(at.ReplicationFactor) < t.ReplicationFactor {
			p.Warnings = append(p.Warnings, fmt.Sprintf("topic %s had %d replicas, and gets %d because the cluster has no more brokers",
				t.Name, t.ReplicationFactor, at.ReplicationFactor))
		}
	}
}

// passOn reports each of a promotion's warnings once. It leaves out those about users, quotas and ACLs, which the
// restore's port does not serve, and about the retention, which the restore withholds.
func (r *run) passOn(p api.Progress) {
	warnings := slices.Clone(p.Notes)
	for _, f := range p.Findings {
		switch {
		case f.Kind == api.KindUnchecked && !strings.Contains(f.Text, "settings"):
		case slices.Contains([]api.Kind{api.KindUsers, api.KindQuotas, api.KindACLs, api.KindRetention, api.KindTopics}, f.Kind):
		default:
			warnings = append(warnings, f.Text+"; "+f.Remedy+".")
		}
	}
	for _, warning := range warnings {
		if !r.warned[warning] {
			r.warned[warning] = true
			r.OnNote("Warning: " + restoreTerms.Replace(warning))
		}
	}
}

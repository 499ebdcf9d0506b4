package restore

import (
	"fmt"
	"strings"

	"github.com/ottla-io/ottla/internal/topicpolicy"
)

// checkPolicy foresees what the cluster's rules will say to the settings that follow the copy. The
// mirror's dry run has covered the creation of the topics. A refused retention is only a warning,
// because the restore is complete without it.
func (r *run) checkPolicy(policy *topicpolicy.Policy) error {
	var refusals []error
	for _, t := range r.plan.Topics {
		if value := t.Setting(deleteRetention); value != "" {
			if err := policy.CheckChange(t.Name, topicpolicy.Change{Key: deleteRetention, New: &value}); err != nil {
				return fmt.Errorf("the cluster would refuse a setting of the checkpoint after the copy: %w", err)
			}
		}
		if err := checkRetention(policy, t); err != nil {
			refusals = append(refusals, err)
		}
	}
	if len(refusals) > 0 {
		r.plan.Warnings = append(r.plan.Warnings, fmt.Sprintf("the restore will finish, but the cluster will refuse ottla backup apply-retention "+
			"for %d of its topics, which keep an unlimited retention until then: %v", len(refusals), refusals[0]))
	}
	return nil
}

// checkRetention returns the refusal that ApplyRetention would get for a restored topic.
func checkRetention(policy *topicpolicy.Policy, t *Topic) error {
	for _, pair := range t.Retention() {
		key, value, _ := strings.Cut(pair, "=")
		if err := policy.CheckChange(t.Name, topicpolicy.Change{Key: key, Old: new("-1"), New: &value}); err != nil {
			return err
		}
	}
	return nil
}

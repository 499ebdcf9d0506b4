package diagnosis

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/topicpolicy"
)

const idleProtection Kind = "idle_protection"

// protectionFindings notes a pattern of protected topics that matches none, such as ^prod\. meant as a prefix.
func (o *Observation) protectionFindings() []Finding {
	const key = config.ProtectedTopicsKey
	if o.Protected == "" || o.Image == nil {
		return nil
	}
	policy := topicpolicy.New(map[string]string{key: o.Protected})
	for t := range o.Image.Topics.All() {
		if policy.Protects(t.Name) && !o.hides(t.Name) {
			return nil
		}
	}
	return []Finding{{
		Severity: Note, Kind: idleProtection, Title: "The pattern of protected topics covers no topic",
		Evidence: []string{fmt.Sprintf("%s is %.200s, which matches no topic that you may describe", key, o.Protected)},
		Remedies: []string{"The pattern must match a whole name, so end a prefix with .*"},
		Next:     []string{"topics", "--list"},
	}}
}

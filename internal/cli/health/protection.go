package health

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/topicpolicy"
)

const kindIdleProtection diagnosis.Kind = "idle_protection"

// checkProtection notes a pattern of protected topics that matches none, such as ^prod\. meant as a prefix.
func (s *Survey) checkProtection(ctx context.Context, client *admin.Client, topics []kmsg.MetadataResponseTopic) {
	const key = config.ProtectedTopicsKey
	pattern, err := client.ConfigValues(ctx, kmsg.ConfigResourceTypeBroker, key, []string{""}).Get("")
	if err != nil {
		s.skip("the protected topics: %v", err)
		return
	}
	policy := topicpolicy.New(map[string]string{key: pattern})
	if pattern == "" || slices.ContainsFunc(topics, func(t kmsg.MetadataResponseTopic) bool { return policy.Protects(*t.Topic) }) {
		return
	}
	s.notes = append(s.notes, diagnosis.Finding{
		Severity: diagnosis.Note, Kind: kindIdleProtection, Title: "The pattern of protected topics covers no topic",
		Evidence: []string{fmt.Sprintf("%s is %.200s, which matches no topic that you may describe", key, pattern)},
		Remedies: []string{"The pattern must match a whole name, so end a prefix with .*"},
		Next:     []string{"topics", "--list"},
	})
}

package mirror

import (
	"slices"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
)

// This file says what a principal with Describe on the cluster sees of a mirror, in the tools and in the console.

// HiddenProblems stands for the problems of a mirror that the reader may not see.
const HiddenProblems = "a mirror's problems can name any topic or group, so they need Describe on all of those, or Alter on the cluster"

// MayReadProblems reports whether a principal may see a mirror's problems. They can name a topic that only the source has,
// so rights on the mirror's own topics are not enough.
func MayReadProblems(access *rpc.Context, img *image.Image) bool {
	const wildcard = "*"
	if access.MayCluster(acl.Alter) {
		return true
	}
	for t := range img.Topics.All() {
		if !access.May(acl.Describe, acl.ResourceTopic, t.Name) {
			return false
		}
	}
	return access.May(acl.Describe, acl.ResourceTopic, wildcard) && access.May(acl.Describe, acl.ResourceGroup, wildcard)
}

// MaySeeTopic reports whether a principal may see the state of a mirror's topic. Whoever may change a mirror sees all of it.
func MaySeeTopic(access *rpc.Context, topic string) bool {
	return access.MayCluster(acl.Alter) || access.May(acl.Describe, acl.ResourceTopic, topic)
}

// hideFrom removes from the descriptions what a principal may not see.
func hideFrom(access *rpc.Context, img *image.Image, mirrors []mirrorapi.Mirror) {
	for i := range mirrors {
		m := &mirrors[i]
		all := len(m.Topics)
		m.Topics = slices.DeleteFunc(m.Topics, func(t mirrorapi.Topic) bool { return !MaySeeTopic(access, t.Name) })
		m.HiddenTopics = all - len(m.Topics)
		if len(m.Problems) > 0 && !MayReadProblems(access, img) {
			m.Problems = []string{HiddenProblems}
		}
	}
}

package mirror

import (
	"fmt"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/replica"
)

// highestEpoch returns the highest leader epoch of a source's topic, or -1.
func highestEpoch(at *source.Topic) int32 {
	highest := int32(-1)
	for _, leader := range at.Leaders {
		highest = max(highest, leader.Epoch)
	}
	return highest
}

// firstEpoch returns the leader epoch in which a mirror topic starts, given the highest of its source. It is 0
// if the epochs have run out.
func firstEpoch(highest int32) int32 {
	const step = replica.MirrorEpochStep
	if highest >= math.MaxInt32-2*step {
		return 0
	}
	return (max(highest, 0)/step + 1) * step
}

// lineage holds the source's own mirror topics, by name.
type lineage map[string]ancestry

// ancestry is a mirror topic of the source, with its mirror.
type ancestry struct {
	*mirrorapi.Topic
	mirror *mirrorapi.Mirror
}

// readLineage asks the source for its mirrors. Only an Ottla mirror makes topics with such high leader epochs,
// so no other source gets the request, unless isNeeded.
func readLineage(tk *task.Task, l *link, metadata *source.Metadata, topics []string, isNeeded bool) (lineage, error) {
	if !isNeeded && !slices.ContainsFunc(topics, func(name string) bool { return highestEpoch(metadata.Topics[name]) >= replica.MirrorEpochStep }) {
		return nil, nil
	}
	addr := metadata.Addresses()[0]
	client := l.Dial(addr)
	mirrors, err := mirrorapi.Result[[]mirrorapi.Mirror](task.Receive(tk, "source's mirrors", func(done func(protocol.Response, error)) {
		client.Send(mirrorapi.Request(protocol.MirrorDescribe, mirrorapi.Name{}), 0, statusTimeout+source.RequestTimeout, done)
	}))
	client.Close()
	if err != nil && isNeeded {
		return nil, fmt.Errorf("source broker %s does not describe its mirrors; a failback needs an Ottla source, and Describe on that cluster: %w", addr, err)
	}
	found := lineage{}
	for i := range mirrors {
		for j := range mirrors[i].Topics {
			found[mirrors[i].Topics[j].Name] = ancestry{&mirrors[i].Topics[j], &mirrors[i]}
		}
	}
	return found, nil
}

// failedBack returns the names of the promoted topics that the source now copies from this cluster. Their new offsets
// at the source are no late writes. It names no topic if the source does not describe its mirrors.
func (s *Service) failedBack(tk *task.Task, l *link, metadata *source.Metadata, topics []*topic) map[string]bool {
	// A failback raises the source's leader epochs above those here, so other sources get no request.
	candidates := slices.DeleteFunc(slices.Clone(topics), func(t *topic) bool {
		return t.Phase != mirrorledger.Promoted || highestEpoch(metadata.Topics[t.name]) <= t.FirstEpoch
	})
	if len(metadata.Addresses()) == 0 {
		return nil
	}
	found, _ := readLineage(tk, l, metadata, namesOf(candidates), false /* isNeeded */) // it fails only if isNeeded
	names := map[string]bool{}
	for _, t := range candidates {
		at, isMirrored := found[t.name]
		isCopy := isMirrored && !at.IsPromoted && at.mirror.ClusterID == s.ClusterID && at.SourceID == t.local.ID.String()
		if isCopy && at.State != mirrorapi.Stopped { // a stopped copy may have records that were lost here
			names[t.name] = true
		}
	}
	return names
}

// checkLoop fails if the source is copying one of the topics from this cluster. Otherwise it returns the ids of
// the clusters that it copies them from, added to the known ones.
func (s *Service) checkLoop(found lineage, topics, known []string) (upstream []string, err error) {
	upstream = slices.Clone(known)
	for _, name := range topics {
		at, isMirrored := found[name]
		if !isMirrored || at.IsPromoted {
			continue
		}
		// The clusters further up may have supplied only other topics of that mirror.
		if at.mirror.ClusterID == s.ClusterID || slices.Contains(at.mirror.Upstream, s.ClusterID) && s.img.Topics.ByName(name) != nil {
			return nil, invalid("this would be a loop of mirrors: the source's mirror %.100s copies topic %s, which comes from this cluster; "+
				"leave the topic out with --exclude, or promote it there and use --failback", at.mirror.Name, name)
		}
		upstream = append(append(upstream, at.mirror.ClusterID), at.mirror.Upstream...)
	}
	slices.Sort(upstream)
	return slices.Compact(upstream), nil
}

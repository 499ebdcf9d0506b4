package inspect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// This file finds the groups that make no progress. The coordinator knows which offsets stand still, and the partitions'
// leaders know whether records wait at those offsets.

// Progress surveys the groups that a broker coordinates.
var Progress = defineOnBroker("progress", (*Inspector).progress).onOwnConnection()

// ProgressOf selects the group with an ID, or else all groups that the viewer may describe and that make no progress.
type ProgressOf struct {
	Viewer
	ID string
	// Silent lists the brokers that the caller has found silent. The coordinator does not wait for them.
	Silent []int32 `json:",omitempty"`
}

// Clients returns a node's table of refusals. The caller checks that its viewer is an administrator.
var Clients = define("clients", func(i *Inspector, _ context.Context, _ struct{}) (*condition.Clients, error) {
	return i.n.Server().Clients(), nil
})

// surveyGroups implements server.GroupSurveyor.
func (i *Inspector) surveyGroups(request *rpc.Context, query condition.Query, done func(*condition.GroupSurvey)) {
	of := ProgressOf{Viewer: Viewer{request.Principal, request.RemoteAddr}, ID: query.Group, Silent: query.Silent}
	go func() {
		survey, err := Progress.local(context.Background(), i, of)
		if err != nil {
			survey = condition.GroupSurvey{Gaps: []string{"all of them: " + err.Error()}}
		}
		done(&survey)
	}()
}

func (i *Inspector) progress(ctx context.Context, of ProgressOf) (survey condition.GroupSurvey, _ error) {
	access := i.Context(of.Viewer)
	mayDescribe := func(id string) bool { return access.May(acl.Describe, acl.ResourceGroup, id) }
	if of.ID != "" && !mayDescribe(of.ID) {
		return survey, nil
	}
	topics, err := Await(ctx, func(done func([]string)) { i.n.Groups().TopicsRead(of.ID, done) })
	if err != nil {
		return survey, err
	}
	topics = slices.DeleteFunc(topics, func(name string) bool { return !access.May(acl.Describe, acl.ResourceTopic, name) })
	ends, leaders := i.endsOf(ctx, topics, of.Silent, &survey)
	suspects, err := Await(ctx, func(done func([]group.Suspect)) {
		if of.ID != "" {
			i.n.Groups().Describe(of.ID, ends, done)
			return
		}
		i.n.Groups().Suspects(ends, mayDescribe, done)
	})
	if err != nil {
		return survey, err
	}
	backlogs := i.backlogsOf(ctx, leaders, suspects, &survey)
	for _, s := range suspects {
		s.ID = Clip(s.ID)
		s.Stuck = stuckPartitions(s, backlogs)
		if s.Stuck != nil || s.Dropouts != nil || of.ID != "" {
			survey.Groups = append(survey.Groups, s.GroupProgress)
		}
	}
	if len(suspects) == group.MaxSuspects && survey.Groups != nil {
		survey.Gaps = append(survey.Gaps, fmt.Sprintf("those beyond the %d with the most lag", group.MaxSuspects))
	}
	return survey, nil
}

// stuckPartitions selects the partitions in which records have waited for longer than the group usually takes.
//
// A slow group is not stuck. It works through the backlog of one partition while the others stand still. So a partition
// of a group that moves is stuck only if the group keeps up in its other partitions, and if this one still gets records.
func stuckPartitions(s group.Suspect, backlogs map[Place]backlog) (stuck []condition.StuckPartition) {
	backlogOf := func(b group.Behind) backlog { return backlogs[placeOf(b)] }
	isSlow := slices.ContainsFunc(s.Behind, func(b group.Behind) bool { return b.Still < s.Patience && backlogOf(b).Oldest > s.Patience/2 })
	for _, b := range s.Behind {
		waiting := backlogOf(b)
		b.IsBlocked = waiting.IsBlocked
		isNeglected := b.IsOverdue && waiting.Oldest >= s.Patience && (!s.IsMoving || (!isSlow && waiting.Newest < s.Patience))
		if isNeglected || (b.IsBlocked && min(b.Still, waiting.Oldest) >= time.Minute) {
			stuck = append(stuck, b.StuckPartition)
		}
	}
	return stuck
}

func placeOf(b group.Behind) Place {
	return Place{replica.TopicPartition{Topic: b.Topic, Partition: b.Partition}, b.Offset}
}

// leadersOf returns the brokers that lead a partition of one of the topics.
func (i *Inspector) leadersOf(topics []string) []int32 {
	leaders, img := map[int32]bool{}, i.n.Image()
	for _, name := range topics {
		for _, p := range cmp.Or(img.Topics.ByName(name), new(image.Topic)).Partitions {
			if p.HasLeader() {
				leaders[p.Leader] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(leaders))
}

// endsOf asks the leaders for the high watermarks of topics, and also returns those leaders that have responded. It notes
// the others in the survey.
func (i *Inspector) endsOf(ctx context.Context, topics []string, silent []int32, survey *condition.GroupSurvey) (_ group.Ends, leaders []int32) {
	ctx, cancel := context.WithTimeout(ctx, Timeout/2)
	defer cancel()
	brokers := slices.DeleteFunc(i.leadersOf(topics), func(id int32) bool { return slices.Contains(silent, id) })
	all := group.Ends{}
	for _, reply := range ledEnds.AskAll(ctx, i, brokers, topics) {
		noteGap(survey, reply.Node, reply.Err)
		if len(reply.Value) > 0 {
			leaders = append(leaders, reply.Node)
		}
		for topic, ends := range reply.Value {
			if all[topic] == nil {
				all[topic] = map[int32]int64{}
			}
			maps.Copy(all[topic], ends)
		}
	}
	return all, leaders
}

func noteGap(survey *condition.GroupSurvey, leader int32, err error) {
	if err != nil {
		survey.Gaps = append(survey.Gaps, fmt.Sprintf("their offsets in the partitions that broker %d leads: %v", leader, err))
	}
}

func (i *Inspector) backlogsOf(ctx context.Context, leaders []int32, suspects []group.Suspect, survey *condition.GroupSurvey) map[Place]backlog {
	var places []Place
	for _, s := range suspects {
		for _, b := range s.Behind {
			places = append(places, placeOf(b))
		}
	}
	if places == nil {
		return nil
	}
	all := map[Place]backlog{}
	for _, reply := range backlogsAt.AskAll(ctx, i, leaders, places) {
		noteGap(survey, reply.Node, reply.Err)
		for _, b := range reply.Value {
			all[b.Place] = b
		}
	}
	return all
}

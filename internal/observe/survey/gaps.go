package survey

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
)

// This file says what a survey could not check.

func (s *Survey) skip(format string, values ...any) {
	text := fmt.Sprintf(format, values...)
	if !slices.Contains(s.NotChecked, text) {
		s.NotChecked = append(s.NotChecked, text)
	}
}

// noteMissingReports leaves out the nodes whose silence is a finding.
func (s *Survey) noteMissingReports() {
	var foreign []string
	reports := s.Reports()
	for _, n := range s.Nodes {
		switch {
		case n.Report != nil, n.IsController && reports[n.ID] != nil:
		case n.IsController && n.Failure != nil && s.isFollowing(n.ID):
			s.skip("the conditions of controller %d: %s %s", n.ID, n.Address, n.Failure)
		case n.Obstacle != "" && !n.IsController:
			s.skip("the conditions, the clients and the groups of broker %d: %s", n.ID, n.Obstacle)
		case n.Obstacle != "":
			s.skip("the conditions of node %d: %s", n.ID, n.Obstacle)
		case n.IsDenied && n.IsController:
			s.skip("the conditions of the controller at %s, which need Describe on the cluster", n.Address)
		case n.IsDenied:
			s.skip("the brokers' conditions, which need Describe on the cluster")
		case n.IsForeign() && !slices.Contains(foreign, n.Place()):
			foreign = append(foreign, n.Place())
		}
	}
	if foreign != nil {
		s.skip("the conditions, the clients and the groups at %s: Apache Kafka reports none", strings.Join(foreign, ", "))
	}
}

// isFollowing reports whether a voter takes part in a quorum that has a leader.
func (s *Survey) isFollowing(id int32) bool {
	return s.Quorum != nil && s.Quorum.Leader != diagnosis.NoNode &&
		slices.ContainsFunc(s.Quorum.Voters, func(v diagnosis.Voter) bool { return v.ID == id && !v.IsSilent })
}

// noteNewBrokers marks the survey as incomplete if a broker has registered while it was taken, and so was not asked.
func (s *Survey) noteNewBrokers() {
	if s.Image == nil {
		return
	}
	for b := range s.Image.Cluster.Brokers() {
		wasAsked := slices.ContainsFunc(s.Nodes, func(n diagnosis.Node) bool { return n.ID == b.ID && !n.IsController })
		if !b.Fenced && !wasAsked {
			s.IsIncomplete = true
			s.skip("the way to broker %d, which has joined during the check", b.ID)
		}
	}
}

func (s *Survey) noteApplicationGaps() {
	reports, volumes := s.Reports(), s.Volumes()
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		report := reports[id]
		if volumes[id] == nil && !report.Has(condition.DiskStalled) {
			s.skip("the disk space of node %d, which it has not reported", id)
		}
		switch {
		case report.Clients == nil:
			s.skip("the failing clients of node %d, which it has not reported", id)
		case report.Clients.IsPartial:
			s.skip("%s", diagnosis.PartialRefusals)
		}
	}
}

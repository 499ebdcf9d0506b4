package health

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/group"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
)

// explainedGroups is how many of the worst groups the survey explains, as `explain group` would.
const explainedGroups = 3

// surveyGroups asks each broker for the groups that it coordinates and that make no progress, and explains the worst.
// It returns them with what could not be checked.
func (s *Survey) surveyGroups(ctx context.Context, source string, brokers []string, silent []int32) (all []diagnosis.Group, gaps []string) {
	surveys := make([]condition.GroupSurvey, len(brokers))
	var asking sync.WaitGroup
	for i, address := range brokers {
		asking.Go(func() {
			report, err := admin.AskForReport(ctx, s.client.At(address, s.client.Hurry), condition.Query{Groups: true, Silent: silent})
			if err != nil {
				surveys[i].Gaps = []string{"all of them: " + failureOf(err).Detail}
			} else if report.Groups != nil {
				surveys[i] = *report.Groups
			}
		})
	}
	asking.Wait()
	for i, survey := range surveys {
		for _, g := range survey.Groups {
			all = append(all, diagnosis.Group{GroupProgress: g})
		}
		if survey.Gaps != nil {
			gaps = append(gaps, "of the groups at "+brokers[i]+", "+strings.Join(survey.Gaps, "; "))
		}
	}
	slices.SortStableFunc(all, func(a, b diagnosis.Group) int { return cmp.Compare(lagOf(b), lagOf(a)) })
	ctx, cancel := s.client.Within(ctx, s.client.Hurry/2)
	defer cancel()
	for i := range all[:min(len(all), explainedGroups)] {
		asking.Go(func() { all[i].Explanation = group.Explain(ctx, s.client.Via(source), all[i].ID) })
	}
	asking.Wait()
	return all, gaps
}

func lagOf(g diagnosis.Group) (lag int64) {
	for _, p := range g.Stuck {
		lag += p.End - p.Offset
	}
	return lag
}

// coordinators returns the addresses of the advertised brokers that can survey their groups, and the ids of those that
// have not responded.
func (s *Survey) coordinators(source *visit) (addresses []string, silent []int32) {
	for _, b := range source.brokers {
		v := s.visits[admin.AddressOf(b)]
		if v.Report != nil && !v.Report.Time.IsZero() && !v.IsController && !slices.Contains(addresses, v.Address) {
			addresses = append(addresses, v.Address)
		}
		if v.Failure != nil && v.Failure.Step == diagnosis.Response {
			silent = append(silent, b.NodeID)
		}
	}
	return addresses, silent
}

// noteApplicationGaps says which nodes have left out their clients, for lack of rights or because of their release.
func (s *Survey) noteApplicationGaps() {
	isDenied, isOlder := false, false
	for _, report := range s.Reports() {
		isOlder = isOlder || report.Time.IsZero()
		isDenied = isDenied || (!report.Time.IsZero() && report.Clients == nil)
	}
	if isDenied {
		s.skip("the clients' failures, which need Alter on the cluster")
	}
	if isOlder {
		s.skip("the groups and most failures of clients on the nodes of releases before 0.11.0")
	}
}

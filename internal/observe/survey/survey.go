package survey

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
)

// Way is how an observer reaches the nodes. A tool is a client of the brokers, and a console uses its node's connections.
type Way interface {
	// Brokers asks the advertised brokers for their reports.
	Brokers(context.Context) []diagnosis.Node
	// Cluster reads the metadata and asks the controllers. It is called after Brokers.
	Cluster(context.Context) Sight
	// Groups sends a query about groups to one of the Brokers. It runs beside Cluster.
	Groups(context.Context, diagnosis.Node, condition.Query) (condition.GroupSurvey, error)
}

// Sight is what a Way has seen. A part that it could not see is empty.
type Sight struct {
	// Contacts has the brokers first, in the order of their ids.
	Contacts []Contact
	// These fields are those of a diagnosis.Observation.
	Image           *image.Image
	Census          *diagnosis.Census
	HasUnknownMoves bool
	Emptied         []int32
	Listeners       []diagnosis.Listener
	Protected       string
	// NotChecked and IsIncomplete are as in a Survey, for the gaps that only the Way knows of.
	NotChecked   []string
	IsIncomplete bool
}

// Survey holds what the nodes of a cluster have reported, and what could not be checked.
type Survey struct {
	diagnosis.Observation
	// NotChecked names what the survey has left out, and why.
	NotChecked []string
	// IsIncomplete is set if a failure, and not a lack of rights, has hidden the partitions or the quorum.
	IsIncomplete bool

	contacts []Contact
}

// Take surveys a cluster. Only withApplications does it look at the groups, and say which clients and disks it has left out.
func Take(ctx context.Context, way Way, withApplications bool) *Survey {
	s := new(Survey)
	brokers := way.Brokers(ctx)
	var groupGaps []string
	var asking sync.WaitGroup
	if withApplications {
		asking.Go(func() { groupGaps = s.surveyGroups(ctx, way, brokers) })
	}
	sight := way.Cluster(ctx)
	asking.Wait()
	s.Image, s.Census = sight.Image, sight.Census
	s.Emptied, s.Listeners = sight.Emptied, sight.Listeners
	s.HasUnknownMoves, s.Protected = sight.HasUnknownMoves, sight.Protected
	s.NotChecked, s.IsIncomplete = slices.Concat(sight.NotChecked, groupGaps), sight.IsIncomplete
	s.listNodes(sight.Contacts)
	s.judgeQuorum()
	s.noteMissingReports()
	s.noteNewBrokers()
	if withApplications {
		s.noteApplicationGaps()
	}
	return s
}

// listNodes gives each controller the id that the voter set has for its address.
func (s *Survey) listNodes(contacts []Contact) {
	s.contacts = slices.Clone(contacts)
	voters := s.voterAddresses()
	for i := range s.contacts {
		c := &s.contacts[i]
		for id, address := range voters {
			if c.IsController && c.Address == address {
				c.ID = id
			}
		}
		if c.Report != nil && c.Report.Volumes != nil {
			c.Volumes = c.Report.Volumes
		}
		s.Nodes = append(s.Nodes, c.Node)
	}
}

// surveyGroups asks each broker for the groups that it coordinates and that are behind, and for hanging transactions.
// It returns what could not be checked.
func (s *Survey) surveyGroups(ctx context.Context, way Way, brokers []diagnosis.Node) (gaps []string) {
	query := condition.Query{Groups: true}
	var coordinators []diagnosis.Node
	for _, b := range brokers {
		isListed := slices.ContainsFunc(coordinators, func(c diagnosis.Node) bool { return b.Address != "" && c.Address == b.Address })
		if b.Report != nil && !b.IsController && !isListed {
			coordinators = append(coordinators, b)
		}
		if b.Failure != nil && b.Failure.Step == diagnosis.Response {
			query.Silent = append(query.Silent, b.ID)
		}
	}
	surveys := make([]condition.GroupSurvey, len(coordinators))
	var asking sync.WaitGroup
	for i, c := range coordinators {
		asking.Go(func() {
			var err error
			surveys[i], err = way.Groups(ctx, c, query)
			if err != nil {
				surveys[i].Gaps = []string{"all of them: " + err.Error()}
			}
		})
	}
	asking.Wait()
	for i, survey := range surveys {
		s.Groups = append(s.Groups, survey.Groups...)
		if survey.Gaps != nil {
			gaps = append(gaps, fmt.Sprintf("of the groups of broker %d, %s", coordinators[i].ID, strings.Join(survey.Gaps, "; ")))
		}
		hanging := cmp.Or(survey.Hanging, &condition.HangingSurvey{Gap: "all, because it has not reported them"})
		s.Hanging = append(s.Hanging, hanging.Transactions...)
		if hanging.Gap != "" {
			gaps = append(gaps, fmt.Sprintf("of the transactions that may hang on broker %d, %s", coordinators[i].ID, hanging.Gap))
		}
	}
	return gaps
}

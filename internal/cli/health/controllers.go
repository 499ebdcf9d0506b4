package health

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/observe/survey"
)

// This file reaches the controllers of a cluster that the tool has entered by a broker. Their listener is often behind a
// firewall, or takes only the nodes' certificates, so that broker asks them for the tool.

// askControllers gets the reports of the voters that have not responded as brokers. If the quorum looks wrong, it gets those
// of all voters, and also tries each controller itself, because the broker may be the one that is cut off.
func (s *way) askControllers(ctx context.Context, source *visit) {
	self := source.Self()
	if self == nil {
		return
	}
	wanted := maps.Clone(self.Voters)
	if source.lacksController() || source.seesSilentVoter() || len(self.Voters) < len(self.Controllers) {
		s.visitControllers(ctx, slices.AppendSeq(slices.Clone(self.Controllers), maps.Values(self.Voters)))
	} else {
		for _, v := range s.sortedVisits() {
			if v.Self() != nil {
				delete(wanted, v.Self().NodeID)
			}
		}
	}
	if len(wanted) > 0 {
		s.running.Go(func() { s.askThrough(ctx, source, wanted) })
	}
}

// askThrough lets a broker ask the voters with some addresses. The tool itself tries those that the broker cannot ask.
func (s *way) askThrough(ctx context.Context, broker *visit, addresses map[int32]string) {
	report, err := admin.AskForReport(ctx, s.at(broker), condition.Query{Controllers: slices.Sorted(maps.Keys(addresses))})
	if err == nil {
		for _, r := range report.Controllers {
			if r.Obstacle == "" {
				r.Address = addresses[r.NodeID]
				s.relayed = append(s.relayed, survey.Relayed(r, true /* isController */))
				delete(addresses, r.NodeID)
			}
		}
	}
	if barrier := s.controllerBarrier(); barrier != nil && len(addresses) > 0 {
		s.unaskedControllers = fmt.Sprintf("the conditions of the controllers %s: %v", admin.JoinIDs(slices.Sorted(maps.Keys(addresses))), barrier)
	}
	s.visitControllers(ctx, slices.Collect(maps.Values(addresses)))
}

func (s *way) visitControllers(ctx context.Context, addresses []string) {
	if s.controllerBarrier() != nil {
		return
	}
	for _, address := range addresses {
		s.start(ctx, address, true)
	}
}

// controllerBarrier says why the user's settings cannot get into the controllers' listener, or returns nil if they may. A
// controller would count the attempt among its refused clients, since a failed handshake has no client id.
func (s *way) controllerBarrier() error {
	layout := s.paths.layout
	if s.target.IsControllers || layout == nil || layout.ControllerProtocol == "" || layout.AreControllersOpen {
		return nil
	}
	own := strings.ToUpper(config.ClientView(s.target.Props).String("security.protocol"))
	switch {
	case own != layout.ControllerProtocol:
		return fmt.Errorf("the controllers' listener needs settings with security.protocol=%s", layout.ControllerProtocol)
	case layout.ControllersNeedCertificate && !admin.HasCertificate(s.target.Props):
		return errors.New("the controllers' listener needs settings with a client certificate")
	}
	return nil
}

// withRelayed adds the controllers that the broker has asked. Its report replaces a visit that has brought none.
func (s *way) withRelayed(contacts []survey.Contact) []survey.Contact {
	for _, relayed := range s.relayed {
		at := slices.IndexFunc(contacts, func(c survey.Contact) bool { return c.IsController && c.Address == relayed.Address })
		switch {
		case at < 0:
			contacts = append(contacts, relayed)
		case contacts[at].Report == nil && relayed.Report != nil:
			contacts[at] = relayed
		}
	}
	return contacts
}

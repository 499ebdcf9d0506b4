package diagnosis

import (
	"fmt"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
)

const withoutController = "meanwhile brokers serve what they lead, but nothing is created or changed, and nobody takes over from a broker that dies"

var explainQuorum = []string{"explain", "quorum"}

func (o *Observation) quorumFindings() (all []Finding) {
	q := o.Quorum
	switch {
	case q == nil:
		return o.unseenQuorum()
	case q.Leader == NoNode:
		return []Finding{o.leaderless()}
	}
	for _, v := range q.Voters {
		if v.State == "" {
			continue
		}
		f := Finding{
			Severity: Risk, Kind: voterBehind, Node: &v.ID, Title: fmt.Sprintf("Controller %d lags behind the quorum", v.ID),
			Evidence: []string{v.State}, Remedies: []string{"wait; if its lag does not fall, check its disk"}, Next: explainQuorum,
		}
		if v.IsSilent {
			f.Severity = Degraded
			f.Title = fmt.Sprintf("Controller %d is silent", v.ID)
			f.Remedies = []string{"if it is down, start it with its disk; if it runs, its log says whom it cannot reach"}
			if o.Reports()[v.ID] != nil {
				f.Title = fmt.Sprintf("Controller %d runs, but does not fetch from the leader", v.ID)
				f.Remedies = []string{"if it has a new metadata directory, replace the voter; otherwise its log says whom it cannot reach"}
			}
			f.Evidence = append(f.Evidence, o.failedConnections(v.ID)...)
			f.Evidence = append(f.Evidence, fmt.Sprintf("%d of %d voters are left, and the quorum needs %d", q.Responding(), len(q.Voters), q.Majority()))
		}
		if v.IsSilent && q.Responding() < q.Majority() { // the leader has lost its majority, and has not resigned yet
			f.Severity = Outage
		}
		all = append(all, f)
	}
	return append(all, o.cutOffBrokers()...)
}

func (o *Observation) lacksController() bool {
	if o.Quorum == nil {
		return o.unseenQuorum() != nil
	}
	return o.Quorum.Leader == NoNode
}

// cutOffBrokers covers the brokers that could not get a description of the quorum from its leader. It leaves out a broker that
// has raised the condition controller_unreachable, which is a finding already.
func (o *Observation) cutOffBrokers() (all []Finding) {
	for _, n := range o.Nodes {
		if n.QuorumError == "" || n.ID == NoNode || n.Report.Has(condition.ControllerUnreachable) {
			continue
		}
		all = append(all, Finding{
			Severity: Degraded, Kind: cutOffBroker, Node: &n.ID, Title: fmt.Sprintf("Broker %d gets no response from the active controller", n.ID),
			Evidence: []string{n.QuorumError}, Remedies: []string{"check its log, and its network to the controllers"}, Next: explainQuorum,
		})
	}
	return all
}

// unseenQuorum covers the case in which the brokers reach no active controller, and the observer cannot ask any controller why.
func (o *Observation) unseenQuorum() []Finding {
	f := Finding{
		Severity: Outage, Kind: noController, Title: "The brokers get no response from an active controller",
		Remedies: []string{"start the controllers that are down, with their disks; if they run, check the network from the brokers to them"},
	}
	var controllers []string
	for _, n := range o.Nodes {
		if n.QuorumError != "" {
			f.Evidence = append(f.Evidence, fmt.Sprintf("the broker at %s: %s", n.Place(), n.QuorumError))
		}
	}
	if f.Evidence == nil {
		return nil
	}
	for _, n := range o.Nodes {
		if n.IsController && n.Failure != nil {
			controllers = append(controllers, n.Address)
			f.Evidence = append(f.Evidence, fmt.Sprintf("the controller at %s %s", n.Address, n.Failure))
		}
	}
	if controllers == nil {
		controllers = []string{"HOST:PORT,HOST:PORT,HOST:PORT"}
	}
	f.Evidence = append(f.Evidence, withoutController)
	f.Remedies = append(f.Remedies, "the state of the quorum is unknown: run the next command where it can reach the controllers, with their listener's login")
	f.Next = []string{"health", "--bootstrap-controller", strings.Join(controllers, ",")}
	return []Finding{f}
}

func (f *Failure) String() string { return stepTexts[f.Step].result + ": " + f.Detail }

func (o *Observation) leaderless() Finding {
	q := o.Quorum
	f := Finding{Severity: Outage, Kind: noController}
	f.Title = "No controller leads."
	if len(q.Voters)-q.Responding() >= q.Majority() || q.IsGuessed {
		f.Title = "No controller that responds has a leader." // the silent controllers could have elected a leader among themselves
	}
	if q.IsGuessed {
		f.Title += fmt.Sprintf(" %d of the %d named controllers respond; none reports the voter set", q.Responding(), len(q.Voters))
	} else {
		f.Title += fmt.Sprintf(" %d of the %d voters respond; an election needs %d", q.Responding(), len(q.Voters), q.Majority())
	}
	for _, v := range q.Voters {
		if v.State != "" {
			f.Evidence = append(f.Evidence, v.State)
		}
	}
	switch {
	case q.Responding() >= q.Majority():
		f.Evidence = append(f.Evidence, o.failedConnections(NoNode)...)
		f.Remedies = []string{"an election takes a few seconds; if it stays so, the controllers' logs say why they get no votes"}
	case len(q.Elsewhere) > 0:
		f.Evidence = append(f.Evidence, fmt.Sprintf("controllers do run at %s, but the voters look for each other at the addresses above",
			strings.Join(q.Elsewhere, ", ")))
		f.Remedies = []string{
			"if their addresses have changed: make the old ones lead to them again; once they have a leader, they store the new ones",
			"or stop all nodes and run ottla metadata-quorum recover --new-addresses with all voters' disks; a static quorum only needs a new controller.quorum.voters",
			"if only this machine cannot reach those addresses: read in the voters' logs whom they cannot reach",
		}
	default:
		f.Remedies = []string{fmt.Sprintf("start %d more of the controllers, with their disks; if they run, check the network between them", q.Majority()-q.Responding())}
	}
	if len(q.Voters) == 2 && !q.IsGuessed {
		f.Remedies = append(f.Remedies, "two voters tolerate no failure: once they have a leader again, add a third")
	}
	if q.IsGuessed {
		f.Remedies = append(f.Remedies, "if the quorum has more controllers than these, name them all: more of them may be needed")
	}
	f.Evidence = append(f.Evidence, withoutController)
	return f
}

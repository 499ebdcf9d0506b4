package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
)

// This file finds the mistakes of storage format that keep nodes from becoming one cluster.

// formatAgain returns the advice to format nodes again. The advice never has --initial-controllers:
// that flag would give an empty voter its old directory id, and the quorum could then lose committed metadata.
// All wrong nodes stop first, because a new node follows the first leader that it finds, which could be a wrong one.
func (o *Observation) formatAgain() string {
	if o.Quorum != nil && o.Quorum.Leader != NoNode {
		return "change nothing on the nodes of the quorum that stays; ottla metadata-quorum describe --status at its leader lists them. " +
			"First stop all other nodes, brokers too. Only then set their directories aside, and format new ones with the id of the cluster that stays. " +
			"A controller of a dynamic quorum needs --no-initial-controllers. Start it, remove its old voter if the quorum lists one, " +
			"and run ottla metadata-quorum add-controller"
	}
	return "if the cluster has never served clients, first stop all nodes. Then start over on new, empty directories: run ottla storage format on each node " +
		"with one --cluster-id and, for a dynamic quorum, with --found-or-join, which needs controller.quorum.auto.join.enable=true on the controllers"
}

func (o *Observation) formatFindings() []Finding {
	return slices.Concat(o.separateClusters(), o.separateQuorums(), o.missingVoters(), o.sharedVoterAddresses())
}

func (o *Observation) separateClusters() []Finding {
	addresses := map[string][]string{}
	for _, n := range o.Nodes {
		if n.ClusterID != "" {
			addresses[n.ClusterID] = append(addresses[n.ClusterID], n.Address)
		}
	}
	if len(addresses) < 2 {
		return nil
	}
	f := Finding{
		Severity: Outage, Kind: separateClusters, Title: fmt.Sprintf("The nodes have %d different cluster ids", len(addresses)),
		Remedies: []string{"first check whether an address or a volume belongs to another cluster, and put the right one back. Do not edit meta.properties", o.formatAgain()},
	}
	if o.workingClusters() == len(addresses) {
		f.Remedies = []string{"each of these clusters works, so correct the list of addresses: name the nodes of one cluster. " +
			"If the list is right, check the nodes' advertised.listeners and volumes"}
	}
	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		f.Evidence = append(f.Evidence, fmt.Sprintf("cluster %s: %s", id, strings.Join(addresses[id], ", ")))
	}
	for _, self := range o.identities() {
		if self.Leader == self.NodeID {
			f.Evidence = append(f.Evidence, fmt.Sprintf("cluster %s has an active controller, node %d", self.ClusterID, self.NodeID))
		}
	}
	leaderless := slices.DeleteFunc(o.identities(), func(self *condition.Identity) bool { return self.Leader != NoNode })
	if len(leaderless) == 1 && len(addresses[leaderless[0].ClusterID]) == 1 { // the only node of its cluster
		f.Node = &leaderless[0].NodeID
	}
	return []Finding{f}
}

// workingClusters counts the cluster ids that have an active controller. A node with a wrong id finds none.
func (o *Observation) workingClusters() int {
	ids := map[string]bool{}
	for _, n := range o.Nodes {
		isServing := !n.IsController && n.Failure == nil && n.QuorumError == ""
		knowsLeader := n.IsController && n.Self() != nil && n.Self().Leader != NoNode
		if n.ClusterID != "" && (isServing || knowsLeader) {
			ids[n.ClusterID] = true
		}
	}
	return len(ids)
}

func (o *Observation) identities() (all []*condition.Identity) {
	reports := o.Reports()
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		if self := reports[id].Identity; self != nil {
			all = append(all, self)
		}
	}
	return all
}

// separateQuorums looks for two leaders of which one is missing from the other's voter set. If both leaders are in the same voter
// set, an election has merely taken place during the observation.
func (o *Observation) separateQuorums() []Finding {
	leaders := slices.DeleteFunc(o.identities(), func(self *condition.Identity) bool { return self.Leader != self.NodeID })
	var evidence []string
	isSplit := false
	for _, a := range leaders {
		evidence = append(evidence, fmt.Sprintf("controller %d leads the voters %v", a.NodeID, slices.Sorted(maps.Keys(a.Voters))))
		for _, b := range leaders {
			_, knowsOther := a.Voters[b.NodeID]
			_, isVoter := b.Voters[b.NodeID]
			isSplit = isSplit || (isVoter && !knowsOther)
		}
	}
	if !isSplit {
		return nil
	}
	return []Finding{{
		Severity: Outage, Kind: separateQuorums, Title: fmt.Sprintf("%d controllers each lead a quorum of their own", len(leaders)),
		Evidence: append(evidence, "each quorum has its own topics and records; storage format --standalone founds one on every node that it is run on"),
		Remedies: []string{"the quorums cannot be merged: point all clients at one of them, and copy the others' records there", o.formatAgain()},
	}}
}

// LacksVoters reports whether a finding says that some controllers are not voters, or not yet.
func (k Kind) LacksVoters() bool { return k == fewerVoters }

func (o *Observation) missingVoters() []Finding {
	all := o.identities()
	if len(all) == 0 {
		return nil
	}
	withVoters := slices.IndexFunc(all, func(self *condition.Identity) bool { return len(self.Voters) > 0 })
	hasSeenAll := !slices.ContainsFunc(o.Nodes, func(n Node) bool { return n.IsController && n.Self() == nil })
	if withVoters < 0 && hasSeenAll && o.Quorum != nil && o.Quorum.Leader == NoNode {
		return []Finding{{
			Severity: Outage, Kind: noVoters, Title: "No controller has a voter set, so none can be elected",
			Evidence: []string{"each waits to join an existing quorum, as after storage format --no-initial-controllers"},
			Remedies: []string{"if there is such a quorum, name it in controller.quorum.bootstrap.servers", o.formatAgain()},
		}}
	}
	if withVoters < 0 || len(all[withVoters].Voters) >= len(all[withVoters].Controllers) {
		return nil
	}
	self := all[withVoters]
	return []Finding{{
		Severity: Risk, Kind: fewerVoters, Title: "The quorum has fewer voters than the settings name controllers",
		Evidence: []string{fmt.Sprintf("the voters are %v, and node %d has controller.quorum.bootstrap.servers=%s",
			slices.Sorted(maps.Keys(self.Voters)), self.NodeID, strings.Join(self.Controllers, ","))},
		Remedies: []string{"a running controller with controller.quorum.auto.join.enable=true adds itself; add any other observer with ottla metadata-quorum add-controller; " +
			"one that runs but is no observer may have been formatted with --standalone",
			"if you have removed a controller on purpose, take its address out of that setting, as ottla init --remove does, and restart the nodes"},
		Next: []string{"metadata-quorum", "describe", "--replication"},
	}}
}

// sharedVoterAddresses is Degraded although nothing has failed yet, because the quorum may not survive the next restart.
func (o *Observation) sharedVoterAddresses() (all []Finding) {
	for _, shared := range condition.SharedVoterAddresses(o.VoterAddresses) {
		all = append(all, Finding{
			Severity: Degraded, Kind: sharedVoterAddress, Title: "The " + shared,
			Evidence: []string{"requests for one of them reach another, so a restarted node may not rejoin, and an election may fail"},
			Remedies: []string{condition.VoterAddressCure}, Next: []string{"metadata-quorum", "describe", "--status"},
		})
	}
	return all
}

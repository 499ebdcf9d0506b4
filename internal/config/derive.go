package config

import (
	"errors"
	"slices"
	"strings"
)

// checks are what settings must be together, each with the keys that it rests on. One that a wrong value feeds would
// only speak of consequences, and is left out.
var checks = []struct {
	needs []string
	check func(*Node) []error
}{
	{[]string{"node.id", "broker.id"}, (*Node).deriveID},
	{[]string{"process.roles"}, (*Node).deriveRoles},
	{nil, (*Node).checkRetention},
	{[]string{"max.connections.per.ip"}, (*Node).checkConnectionLimits},
	{[]string{"log.cleaner.dedupe.buffer.size", "log.cleaner.threads"}, (*Node).checkCleaner},
	{[]string{"log.dirs", "log.dir"}, (*Node).deriveDirs},
	{[]string{"log.dirs", "log.dir", "process.roles"}, (*Node).checkCordoned},
	{[]string{"controller.listener.names"}, (*Node).deriveControllerListeners},
	{[]string{"listener.security.protocol.map"}, (*Node).checkProtocols},
	{[]string{"listeners", "advertised.listeners"}, (*Node).parseListeners},
	{[]string{"listeners", "advertised.listeners", "listener.security.protocol.map", "controller.listener.names"}, (*Node).giveProtocols},
	{[]string{"listeners", "advertised.listeners", "listener.security.protocol.map", "controller.listener.names", "process.roles"}, (*Node).checkListeners},
	{[]string{"listeners", "advertised.listeners", "listener.security.protocol.map", "controller.listener.names", "process.roles"}, (*Node).deriveTold},
	{nil, (*Node).deriveQuorum},
	{[]string{"controller.quorum.voters", "node.id", "broker.id", "process.roles"}, (*Node).checkVoters},
}

// derive fills the typed fields, and adds what is wrong there to the problems of single values.
func (n *Node) derive(problems []error) []error {
	wrong := map[string]bool{}
	note := func(list []error) {
		for _, err := range list {
			var p *problem
			if errors.As(err, &p) {
				wrong[p.key] = true
			}
		}
	}
	note(problems)
	for _, c := range checks {
		if slices.ContainsFunc(c.needs, func(key string) bool { return wrong[key] }) {
			continue
		}
		found := c.check(n)
		note(found)
		problems = append(problems, found...)
	}
	return problems
}

func (n *Node) deriveID() []error {
	n.NodeID = int32(n.Int("node.id"))
	if id := n.Int("broker.id"); id >= 0 && id != int(n.NodeID) {
		return []error{n.problem("broker.id", "broker.id is %d, but node.id is %d; remove the deprecated broker.id", id, n.NodeID)}
	}
	return nil
}

func (n *Node) deriveRoles() []error {
	n.Roles = n.List("process.roles")
	return nil
}

func (n *Node) checkRetention() (problems []error) {
	for _, key := range []string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"} {
		if v, ok := n.Lookup(key); ok && v == "0" {
			problems = append(problems, n.problem(key, "%s=0 would delete records at once; use at least 1, or -1 for no limit", key))
		}
	}
	return problems
}

func (n *Node) checkCleaner() []error {
	const key = "log.cleaner.dedupe.buffer.size"
	if threads := n.Long("log.cleaner.threads"); threads > 0 && n.Long(key)/threads <= 1<<20 {
		return []error{n.problem(key, "%s leaves 1 MiB or less for each of %d log.cleaner.threads; raise it", key, threads)}
	}
	return nil
}

func (n *Node) deriveDirs() []error {
	n.LogDirs = n.List("log.dirs")
	if len(n.LogDirs) == 0 {
		n.LogDirs = n.List("log.dir")
	}
	if n.MetadataLogDir = n.String("metadata.log.dir"); n.MetadataLogDir == "" {
		n.MetadataLogDir = n.LogDirs[0]
	}
	for _, key := range []string{"log.dirs", "log.dir", "metadata.log.dir"} {
		if err := n.checkLiteralPaths(key); err != nil {
			return []error{err}
		}
	}
	seen := map[string]bool{}
	for _, dir := range n.LogDirs {
		abs := AbsoluteDir(dir)
		if seen[abs] {
			return []error{n.problem("log.dirs", "log.dirs lists the directory %s twice", dir)}
		}
		seen[abs] = true
		if abs == AbsoluteDir(n.MetadataLogDir) {
			n.MetadataLogDir = dir // one spelling for one directory
		}
	}
	return nil
}

func (n *Node) checkCordoned() []error {
	const key = "cordoned.log.dirs"
	if !n.HasRole(RoleBroker) {
		return nil
	}
	given := n.List(key)
	if slices.Contains(given, "*") {
		if len(given) > 1 {
			return []error{n.problem(key, "%s mixes * with directories; use either * or a list", key)}
		}
		return nil
	}
	missing := slices.DeleteFunc(given, func(dir string) bool { return slices.Contains(n.LogDirs, dir) })
	if len(missing) > 0 {
		return []error{n.problem(key, "%s names %s, which log.dirs does not list", key, strings.Join(missing, ", "))}
	}
	return nil
}

// deriveQuorum reads where the controllers are.
func (n *Node) deriveQuorum() (problems []error) {
	voters, err := ParseVoters(n.List("controller.quorum.voters"))
	if err != nil {
		problems = append(problems, n.problem("controller.quorum.voters", "%w", err))
	}
	n.QuorumVoters = voters
	for _, s := range n.List("controller.quorum.bootstrap.servers") {
		hp, err := ParseHostPort(s)
		if err != nil {
			const key = "controller.quorum.bootstrap.servers"
			problems = append(problems, n.problem(key, "%s: %v", key, err))
		}
		n.QuorumBootstrapServer = append(n.QuorumBootstrapServer, hp)
	}
	if len(voters) == 0 && len(n.QuorumBootstrapServer) == 0 && err == nil {
		problems = append(problems, errors.New("the node cannot find the controllers; "+
			"set controller.quorum.bootstrap.servers, or controller.quorum.voters for a static quorum"))
	}
	return problems
}

func (n *Node) checkVoters() []error {
	isVoter := slices.ContainsFunc(n.QuorumVoters, func(v Voter) bool { return v.ID == n.NodeID })
	switch {
	case len(n.QuorumVoters) > 0 && n.HasRole(RoleController) && !isVoter:
		return []error{n.problem("node.id", "node.id %d is a controller, but controller.quorum.voters=%s lacks it; add it there",
			n.NodeID, n.String("controller.quorum.voters"))}
	case len(n.QuorumVoters) > 0 && !n.HasRole(RoleController) && isVoter:
		return []error{n.problem("node.id", "node.id %d belongs to a controller in controller.quorum.voters=%s; give this broker another id",
			n.NodeID, n.String("controller.quorum.voters"))}
	}
	return nil
}

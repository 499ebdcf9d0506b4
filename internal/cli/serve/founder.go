package serve

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// selfFormatOptions decides how a node without a configuration file formats its empty directories. A
// controller founds a quorum only if its configuration names no controller but itself: a second
// founder would accept writes for the same cluster. An empty ClusterID in the result asks for a new one.
func selfFormatOptions(cfg *config.Node, s settings, clusterID, hostname string) (format.Options, error) {
	o := format.Options{Config: cfg, ClusterID: clusterID, Scram: s.scram}
	servers := cfg.QuorumBootstrapServer
	founder := false
	switch {
	case !cfg.HasRole(config.RoleController):
	case s.initialControllers != "":
		o.InitialControllers = s.initialControllers
	case len(cfg.QuorumVoters) > 0:
		founder = len(cfg.QuorumVoters) == 1 && cfg.QuorumVoters[0].ID == cfg.NodeID
	case len(servers) == 1 && isOwnAddress(cfg, servers[0], hostname),
		len(servers) == 1 && mayBeOwnAddress(cfg, servers[0], hostname) && advertisesHost(cfg, servers[0].Host) &&
			(clusterID == "" || resolvesToThisMachine(servers[0].Host)),
		s.builtInQuorum() && (clusterID == "" || cfg.NodeID == 1): // node 2 with a cluster id may mean to join node 1
		founder, o.Standalone = true, true
	case len(servers) > 0 && !slices.ContainsFunc(servers, func(a config.HostPort) bool { return mayBeOwnAddress(cfg, a, hostname) }):
		o.NoInitialControllers = true
	default:
		return o, fmt.Errorf("controller.quorum.bootstrap.servers=%v does not tell whether this controller founds a quorum or joins one: "+
			"for a new cluster, set KAFKA_INITIAL_CONTROLLERS=id@host:port:directory-id,... on all controllers; to join one, put "+
			"the controller listener into advertised.listeners and name only other nodes as bootstrap servers; or run "+
			"ottla storage format with --standalone, --initial-controllers or --no-initial-controllers", servers)
	}
	if !founder && clusterID == "" {
		return o, errors.New("this node has a cluster to join: set CLUSTER_ID in the environment of all nodes to the same id; " +
			"ottla storage random-uuid makes one")
	}
	return o, nil
}

// takeInitialControllers moves KAFKA_INITIAL_CONTROLLERS out of the settings of a node that formats its own directories.
func (s *settings) takeInitialControllers() {
	i := slices.IndexFunc(s.more, func(e config.Entry) bool { return e.Key == "initial.controllers" })
	if i >= 0 {
		s.initialControllers = config.Trim(s.more[i].Value)
		s.more = slices.Delete(s.more, i, i+1)
	}
}

// builtInQuorum reports whether the bootstrap server comes from defaultProperties and not from the user.
func (s settings) builtInQuorum() bool {
	return s.builtIn() && !slices.ContainsFunc(s.more, func(e config.Entry) bool { return e.Key == "controller.quorum.bootstrap.servers" })
}

// isOwnAddress reports whether a is certainly a controller listener of this node.
func isOwnAddress(cfg *config.Node, a config.HostPort, hostname string) bool {
	return slices.ContainsFunc(slices.Concat(cfg.Listeners, cfg.AdvertisedListeners), func(l config.Listener) bool {
		if !cfg.IsControllerListener(l.Name) || l.Port != a.Port {
			return false
		}
		return strings.EqualFold(l.Host, a.Host) || isLocalhost(l.Host) && isLocalhost(a.Host) ||
			isWildcard(l.Host) && (isLocalhost(a.Host) || strings.EqualFold(a.Host, hostname))
	})
}

// mayBeOwnAddress also counts any name with the port of a controller listener that has no host name.
func mayBeOwnAddress(cfg *config.Node, a config.HostPort, hostname string) bool {
	return isOwnAddress(cfg, a, hostname) || slices.ContainsFunc(cfg.Listeners, func(l config.Listener) bool {
		named := slices.ContainsFunc(cfg.AdvertisedListeners, func(adv config.Listener) bool { return adv.Name == l.Name && !isWildcard(adv.Host) })
		return cfg.IsControllerListener(l.Name) && l.Port == a.Port && isWildcard(l.Host) && !named
	})
}

// advertisesHost reports whether clients reach this node by a name. Nodes can share one, so it
// counts only if it resolves to this machine, or without CLUSTER_ID, which a node needs in order to join.
func advertisesHost(cfg *config.Node, host string) bool {
	return slices.ContainsFunc(cfg.AdvertisedListeners, func(l config.Listener) bool { return strings.EqualFold(l.Host, host) })
}

// resolvesToThisMachine reports whether every address of host belongs to a local network interface.
func resolvesToThisMachine(host string) bool {
	ips, err := net.DefaultResolver.LookupIP(context.Background(), "ip", host)
	local, _ := net.InterfaceAddrs() // without them, no name counts as the node's own
	foreign := func(ip net.IP) bool {
		return !ip.IsLoopback() && !slices.ContainsFunc(local, func(a net.Addr) bool {
			network, ok := a.(*net.IPNet)
			return ok && network.IP.Equal(ip)
		})
	}
	return err == nil && !slices.ContainsFunc(ips, foreign)
}

func isLocalhost(host string) bool {
	return strings.EqualFold(host, "localhost") || host == "127.0.0.1" || host == "::1"
}

func isWildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}

// holdsData reports whether a directory entry may be what a node has left. Other programs leave
// entries in a new volume too: lost+found, .gitkeep, .DS_Store, .snapshot.
func holdsData(e fs.DirEntry) bool {
	name := e.Name()
	if e.Type().IsRegular() {
		return name == "meta.properties" || name == ".kafka_cleanshutdown" ||
			strings.HasSuffix(name, "checkpoint") || strings.HasPrefix(name, layout.JournalFile)
	}
	_, isLog := layout.TopicOfDirectory(name) // a topic's name may start with a dot
	return isLog || name != "lost+found" && !strings.HasPrefix(name, ".")
}

func isVisibleFile(e fs.DirEntry) bool { return !e.IsDir() && !strings.HasPrefix(e.Name(), ".") }

package serve

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/cli/founding"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// formatSelf formats the empty directories of a node without a configuration file, and returns its cluster's id.
func formatSelf(e *real.Env, cfg *config.Node, s settings, log *slog.Logger) (clusterID string, _ error) {
	hostname, _ := os.Hostname() // without one, fewer addresses count as the node's own
	o, err := selfFormatOptions(cfg, s, s.formatClusterID(), hostname)
	if err != nil {
		return "", err
	}
	if asksOtherControllers(cfg, s) {
		_, outlook, err := founding.Format(o)
		if err == nil {
			log.Info("Asked the other controllers whether the cluster exists", "result", strings.Join(strings.Fields(outlook), " "))
		}
		return o.ClusterID, err
	}
	o.Now = e.Now()
	if o.ClusterID == "" {
		o.ClusterID = uuid.Draw(e.Rand().Read).String()
	}
	if o.Standalone && cfg.Bool("controller.quorum.auto.join.enable") {
		log.Warn("This node founds a quorum whenever its volume is empty and no other node reaches it; " +
			"list all controllers in controller.quorum.bootstrap.servers")
	}
	_, err = format.Format(e.FS(), e.Rand(), o)
	return o.ClusterID, err
}

// asksOtherControllers reports whether a controller names itself and others, and so follows the rule of --found-or-join.
func asksOtherControllers(cfg *config.Node, s settings) bool {
	if !cfg.HasRole(config.RoleController) || s.initialControllers != "" || !format.NamesItself(cfg) {
		return false
	}
	others, _, err := format.OtherControllers(cfg)
	return err == nil && len(others) > 0
}

// selfFormatOptions decides how a node without a configuration file formats its empty directories. Without asking the
// others, a controller founds a quorum only if its configuration names no controller but itself: a second
// founder would accept writes for the same cluster. An empty ClusterID in the result asks for a new one.
func selfFormatOptions(cfg *config.Node, s settings, clusterID, hostname string) (format.Options, error) {
	o := format.Options{Config: cfg, ClusterID: clusterID, Scram: s.scram}
	servers := cfg.QuorumBootstrapServer
	founder := false
	switch {
	case !cfg.HasRole(config.RoleController), asksOtherControllers(cfg, s):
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
			"list all controllers there, put this one's listener into advertised.listeners with the same spelling, "+
			"and set controller.quorum.auto.join.enable=true", servers)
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

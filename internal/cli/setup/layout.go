package setup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
)

const (
	defaultDataDir = "/var/lib/ottla"
	// combinedNodes is how many of the first hosts are controllers too.
	combinedNodes = 3
	// firstDedicatedID leaves the small ids to the brokers.
	firstDedicatedID = 1001
)

// layout is what a directory remembers of its cluster, in layoutFile.
type layout struct {
	ClusterID    string    `json:"clusterId"`
	LastBrokerID int32     `json:"lastBrokerId"` // a removed host's id is not given out again
	Hosts        []*host   `json:"hosts"`
	CAs          caHistory `json:"cas,omitzero"`
}

// host is one node. Its rack and its data directory count only for writing a missing server.properties.
type host struct {
	Name         string   `json:"name"`
	ID           int32    `json:"id"`
	IsBroker     bool     `json:"broker"`
	IsController bool     `json:"controller"`
	Rack         string   `json:"rack,omitempty"`
	DataDir      string   `json:"dataDir,omitempty"`
	OtherNames   []string `json:"otherNames,omitempty"`
}

// request is the command line, with host names in lower case.
type request struct {
	hosts, controllers []string
	racks              map[string]string
	names              map[string][]string
	dataDir            string
	adds               bool // --add
	ca                 caRequest
}

var (
	dnsName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*$`)
	// numeric matches a mistyped IPv4 address, which would pass as a name.
	numeric  = regexp.MustCompile(`^[0-9.]+$`)
	rackName = regexp.MustCompile(`^[\w./:-]+$`)
	// plainPath matches what can stand in a properties file and in a systemd unit without escapes.
	plainPath = regexp.MustCompile(`^(/[\w.@+-]+( [\w.@+-]+)*)+$`)
)

func readRequest(cmd *cobra.Command, args []string) (*request, error) {
	r := &request{racks: map[string]string{}, names: map[string][]string{}}
	var err error
	if r.ca, err = readCARequest(cmd, args); err != nil {
		return nil, err
	}
	r.adds, _ = cmd.Flags().GetBool("add")
	controllers, _ := cmd.Flags().GetStringSlice("controllers")
	if command.Given(cmd, "controllers") && len(controllers) == 0 {
		return nil, command.Usage("--controllers is empty; name three or five hosts, or leave the flag out")
	}
	var all []string
	for _, text := range slices.Concat(controllers, args) {
		name, err := hostName(text)
		if err != nil {
			return nil, err
		}
		if slices.Contains(all, name) {
			return nil, command.Usagef("host %s is named twice", name)
		}
		all = append(all, name)
	}
	r.controllers, r.hosts = all[:len(controllers)], all[len(controllers):]
	if command.Given(cmd, "data-dir") {
		r.dataDir = path.Clean(command.Text(cmd, "data-dir"))
		if !plainPath.MatchString(r.dataDir) {
			return nil, command.Usagef("--data-dir %q: write an absolute path of letters, digits and . _ - + @, such as /data/ottla", command.Text(cmd, "data-dir"))
		}
	}
	return r, cmp.Or(eachPair(cmd, "rack", r.addRack), eachPair(cmd, "name", r.addName))
}

// hostName returns the one spelling of a DNS name or an IP address.
func hostName(text string) (string, error) {
	if ip, err := netip.ParseAddr(text); err == nil && ip.Zone() == "" && !ip.IsUnspecified() {
		return ip.Unmap().String(), nil
	}
	name := strings.ToLower(text)
	isOwnFile := slices.Contains([]string{layoutFile, caFile, caKeyFile, newKeyFile, adminFile}, name)
	if !dnsName.MatchString(name) || numeric.MatchString(name) || len(name) > 253 || isOwnFile {
		return "", command.Usagef("%q is no host name or IP address; write each host on its own, without a user or a port, as in kafka-1 kafka-2 kafka-3", text)
	}
	return name, nil
}

// eachPair passes on the values of a flag of the form HOST=VALUE.
func eachPair(cmd *cobra.Command, flag string, add func(host, value string) error) error {
	pairs, _ := cmd.Flags().GetStringSlice(flag)
	for _, pair := range pairs {
		text, value, hasValue := strings.Cut(pair, "=")
		if !hasValue {
			return command.Usagef("--%s %q: write HOST=%s", flag, pair, strings.ToUpper(flag))
		}
		name, err := hostName(text)
		if err != nil {
			return err
		}
		if err := add(name, value); err != nil {
			return err
		}
	}
	return nil
}

func (r *request) addRack(host, rack string) error {
	if !rackName.MatchString(rack) {
		return command.Usagef("--rack %s=%q: a rack has letters, digits and . _ - : /", host, rack)
	}
	if earlier := r.racks[host]; earlier != "" && earlier != rack {
		return command.Usagef("--rack gives %s two racks, %s and %s", host, earlier, rack)
	}
	r.racks[host] = rack
	return nil
}

func (r *request) addName(host, text string) error {
	name, err := hostName(text)
	r.names[host] = append(r.names[host], name)
	return err
}

func (l *layout) host(name string) *host {
	for _, h := range l.Hosts {
		if h.Name == name {
			return h
		}
	}
	return nil
}

// addresses returns the selected hosts with a port, as a setting lists them.
func (l *layout) addresses(port string, selected func(*host) bool) (list []string) {
	for _, h := range l.Hosts {
		if selected(h) {
			list = append(list, net.JoinHostPort(h.Name, port))
		}
	}
	return list
}

func (l *layout) controllers() []string {
	return l.addresses(controllerPort, func(h *host) bool { return h.IsController })
}

// isSingle reports whether the cluster began as one node.
func (l *layout) isSingle() bool { return len(l.controllers()) == 1 }

// extend adds what is new in a request, and returns the new hosts.
func (l *layout) extend(r *request) (added []*host, err error) {
	known := len(l.Hosts)
	if err := l.checkRenaming(r); err != nil {
		return nil, err
	}
	if err := l.addControllers(r); err != nil {
		return nil, err
	}
	for i, name := range r.hosts {
		if l.host(name) != nil {
			continue
		}
		l.LastBrokerID++
		isController := known == 0 && len(r.controllers) == 0 && i < combinedNodes
		l.Hosts = append(l.Hosts, &host{Name: name, ID: l.LastBrokerID, IsBroker: true, IsController: isController, Rack: r.racks[name], DataDir: r.dataDir})
	}
	added = l.Hosts[known:]
	return added, cmp.Or(l.checkHosts(added), l.checkFlags(r, added), l.addNames(r))
}

// checkRenaming refuses the first command line with one name changed, as after a typo. The mistyped host would stay a controller.
func (l *layout) checkRenaming(r *request) error {
	named := slices.Concat(r.controllers, r.hosts)
	isNew := func(name string) bool { return l.host(name) == nil }
	firstNew := slices.IndexFunc(named, isNew)
	repeated := slices.DeleteFunc(slices.Clone(named), isNew)
	if firstNew < 0 || len(repeated) < combinedNodes-1 {
		return nil
	}
	for _, h := range l.Hosts {
		if h.IsController && !slices.Contains(named, h.Name) {
			return fmt.Errorf("the command line has the new host %s, but lacks the controller %s, and ottla init replaces no host. "+
				"To add a broker, name only that; to correct a mistyped name, see %s. Nothing was changed",
				named[firstNew], h.Name, command.ManualURL+"guide/three-nodes.md#start-over")
		}
	}
	return nil
}

func (l *layout) addControllers(r *request) error {
	switch n := len(r.controllers); {
	case n == 0:
	case len(l.Hosts) > 0:
		for _, name := range r.controllers {
			if h := l.host(name); h == nil || h.IsBroker {
				return fmt.Errorf("--controllers %s: the cluster has its controllers, and ottla init adds only brokers; see %s",
					name, command.ManualURL+"guide/add-a-controller.md")
			}
		}
	case n != 3 && n != 5:
		return command.Usagef("--controllers names %d of them; name three, which survive one failure, or five, which survive two", n)
	case len(r.hosts) < 3:
		return command.Usage("--controllers needs at least three further hosts as brokers, for the three replicas of each partition")
	default:
		for i, name := range r.controllers {
			l.Hosts = append(l.Hosts, &host{Name: name, ID: firstDedicatedID + int32(i), IsController: true, DataDir: r.dataDir})
		}
	}
	return nil
}

func (l *layout) checkHosts(added []*host) error {
	switch {
	case len(l.Hosts) == 0:
		return command.Usage("name the hosts, as in ottla init kafka-1 kafka-2 kafka-3; to renew certificates, run it in the cluster's directory")
	case len(l.Hosts) == 2 && len(added) > 0:
		return errors.New("two hosts are no safer than one, because a majority of two needs both; name three, or one for a single node")
	case len(l.Hosts) > 1 && l.host("localhost") != nil:
		return errors.New("the other hosts cannot reach a node by the name localhost; use the names that they know each other by")
	}
	return nil
}

// checkFlags refuses a flag that would have no effect.
func (l *layout) checkFlags(r *request, added []*host) error {
	for _, name := range slices.Sorted(maps.Keys(r.racks)) {
		switch h := l.host(name); {
		case h == nil || !h.IsBroker:
			return command.Usagef("--rack names %s, which is no broker of this cluster", name)
		case h.Rack != r.racks[name]:
			return fmt.Errorf("--rack: ottla init does not rewrite the settings of %s; set broker.rack in its server.properties", name)
		}
	}
	hasRacks := slices.ContainsFunc(l.Hosts, func(h *host) bool { return h.Rack != "" })
	for _, h := range added {
		if hasRacks && h.IsBroker && h.Rack == "" {
			return missingRack(h)
		}
	}
	isInUse := slices.ContainsFunc(l.Hosts, func(h *host) bool { return cmp.Or(h.DataDir, defaultDataDir) == r.dataDir })
	if r.dataDir != "" && !isInUse {
		return errors.New("--data-dir is for new hosts, and ottla init does not rewrite the others' settings; set log.dirs in their server.properties")
	}
	return nil
}

func missingRack(h *host) error {
	return command.Usagef("other brokers have a rack, so %s needs one too; add --rack %[1]s=RACK", h.Name)
}

func (l *layout) addNames(r *request) error {
	for _, name := range slices.Sorted(maps.Keys(r.names)) {
		h := l.host(name)
		if h == nil {
			return command.Usagef("--name names %s, which is no host of this cluster", name)
		}
		for _, other := range r.names[name] {
			if other != h.Name && !slices.Contains(h.OtherNames, other) {
				h.OtherNames = append(h.OtherNames, other)
			}
		}
	}
	return nil
}

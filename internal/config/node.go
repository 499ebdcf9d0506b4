package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
)

// Roles a node can play (process.roles).
const (
	RoleBroker     = "broker"
	RoleController = "controller"
)

// Node is the checked configuration of one process: every node setting with a value or its default.
// It is immutable.
type Node struct {
	values     map[string]string           // canonical text; absent means null
	originals  map[string]Entry            // what was given, the last of duplicates
	resolution *atomic.Pointer[Resolution] // of the dynamic settings
	dropped    []*problem                  // given values that are ignored as harmful or misplaced

	NodeID                int32
	Roles                 []string
	LogDirs               []string
	MetadataLogDir        string
	Listeners             []Listener
	AdvertisedListeners   []Listener
	ControllerListeners   []string // names
	InterBrokerListener   string   // name
	QuorumVoters          []Voter
	QuorumBootstrapServer []HostPort
	// Unknown are given keys that Kafka 4.4.0 does not know, sorted. They are ignored.
	Unknown []Entry
	// FixesProviders keeps dynamic settings from declaring config providers, with which a client could read
	// every file of the node's user. A node that a developer has started without a file of their own sets it.
	FixesProviders bool
}

// New checks entries (later ones win) and returns the node's configuration. The error joins every problem found, each
// with the place it stands at, in the order of the lines; nothing is half accepted. Where there is one, keys that nobody
// knows are named as well: they may be what was meant.
func New(entries []Entry) (*Node, error) { return check(entries, nil) }

// check is New with problems that were found before.
func check(entries []Entry, problems []error) (*Node, error) {
	n := &Node{values: map[string]string{}, originals: map[string]Entry{}, resolution: new(atomic.Pointer[Resolution])}
	written := map[string]string{} // the values with their placeholders
	for _, e := range entries {
		written[e.Key] = e.Value
	}
	entries, unresolved := resolve(entries, isSecurityKey)
	for _, e := range entries {
		n.originals[e.Key] = e
	}
	n.dropTopicPolicy()
	for _, e := range n.Originals() {
		if e.Err != nil {
			problems = append(problems, &problem{e.Key, e, e.Err})
		}
	}
	n.inheritBrokerID()
	problems = slices.Concat(problems, unresolved, n.parsePrefixed())
	for _, d := range Defs(ScopeNode) {
		e, given := n.originals[d.Name]
		switch {
		case given:
			v, err := d.Parse(e.Value)
			if text, ok := written[d.Name]; err != nil && ok && text != e.Value { // a provider's value may be a secret
				err = fmt.Errorf("%s: the value that %s resolves to is not valid for this setting; correct it at its source", d.Name, text)
			}
			if err != nil {
				problems = append(problems, &problem{d.Name, e, err})
				continue
			}
			n.values[d.Name] = v
		case d.Name == "process.roles" && n.originals["zookeeper.connect"].Value != "":
			// The other problems of such a file follow from this one.
			return nil, n.problem(d.Name, "the file has zookeeper.connect and no process.roles: Ottla cannot run in ZooKeeper mode. "+
				"Migrate the cluster to KRaft with Kafka 3.9 first (KIP-866)")
		case d.Required:
			problems = append(problems, n.problem(d.Name, "%s is required but not set", d.Name))
		case !d.Null:
			n.values[d.Name] = d.Default
		}
	}
	n.findUnknown()
	if problems = n.derive(problems); len(problems) == 0 {
		n.dropHarmful()
		return n, nil
	}
	for _, e := range n.Unknown {
		problems = append(problems, n.problem(e.Key, "%s", n.unknownSetting(e.Key)))
	}
	slices.SortStableFunc(problems, byPlace)
	return nil, errors.Join(problems...)
}

// inheritBrokerID lets the deprecated broker.id stand for a missing node.id.
func (n *Node) inheritBrokerID() {
	e, old := n.originals["broker.id"]
	if _, given := n.originals["node.id"]; old && !given {
		e.Key = "node.id"
		n.originals[e.Key] = e
	}
}

// CheckSetting looks at one setting by itself: its key must be one of Kafka's, and its value one that this key can have.
func CheckSetting(e Entry) error {
	if !known(e.Key) && !knownToPlugin(e.Key) {
		return errors.New(e.Where() + ": " + UnknownSetting(e.Key))
	}
	if d := BrokerDef(e.Key); d != nil && !placeholder.MatchString(e.Value) {
		if _, err := d.Parse(e.Value); err != nil {
			return &problem{d.Name, e, err}
		}
	}
	return nil
}

func known(key string) bool {
	return BrokerDef(key) != nil || strings.HasPrefix(key, providersKey+".")
}

func (n *Node) findUnknown() {
	for key, e := range n.originals {
		if _, plugin := n.pluginSetting(key); !known(key) && !plugin {
			n.Unknown = append(n.Unknown, e)
		}
	}
	sort.Slice(n.Unknown, func(i, j int) bool { return n.Unknown[i].Key < n.Unknown[j].Key })
}

// HasRole reports whether process.roles contains the role.
func (n *Node) HasRole(role string) bool { return slices.Contains(n.Roles, role) }

// Lookup returns the canonical text of a node setting; false if it is null.
func (n *Node) Lookup(key string) (string, bool) {
	v, ok := n.values[key]
	return v, ok
}

// Given returns what was written for a key, if anything was.
func (n *Node) Given(key string) (Entry, bool) {
	e, ok := n.originals[key]
	return e, ok
}

// Originals lists what was given, sorted by key.
func (n *Node) Originals() []Entry {
	out := make([]Entry, 0, len(n.originals))
	for _, e := range n.originals {
		out = append(out, e)
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Key < out[j].Key })
	return out
}

// String returns a setting's text, empty if null. The key must exist.
func (n *Node) String(key string) string { mustExist(key); return n.values[key] }

// Int returns a whole number; 0 if null.
func (n *Node) Int(key string) int { return int(n.Long(key)) }

// Long returns a whole number; 0 if null.
func (n *Node) Long(key string) int64 {
	mustExist(key)
	v, _ := strconv.ParseInt(n.values[key], 10, 64)
	return v
}

// Duration returns a setting whose name ends with its unit, at most duration.Forever; 0 if null.
func (n *Node) Duration(key string) time.Duration { return duration.Of(n.Long(key), mustHaveUnit(key)) }

// Bool returns a truth value.
func (n *Node) Bool(key string) bool { mustExist(key); return n.values[key] == "true" }

// Double returns a floating-point number.
func (n *Node) Double(key string) float64 {
	mustExist(key)
	v, _ := strconv.ParseFloat(n.values[key], 64)
	return v
}

// List returns the elements of a list setting, nil if empty or null.
func (n *Node) List(key string) []string { mustExist(key); return splitList(n.values[key]) }

// CordonedLogDirs are the log directories that take no new logs (KIP-1066), as AbsoluteDir
// names them.
func (n *Node) CordonedLogDirs() []string {
	dirs := n.List("cordoned.log.dirs")
	if slices.Contains(dirs, "*") {
		dirs = slices.Clone(n.LogDirs)
	}
	for i, dir := range dirs {
		dirs[i] = AbsoluteDir(dir)
	}
	return dirs
}

// AbsoluteDir returns the name by which requests and responses know a log directory: an absolute
// path without a trailing separator.
func AbsoluteDir(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		return abs
	}
	return filepath.Clean(dir)
}

func mustExist(key string) {
	if Lookup(ScopeNode, key) == nil {
		panic("config: no node setting is called " + key)
	}
}

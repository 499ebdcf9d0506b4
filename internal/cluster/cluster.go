package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/memnet"
	"github.com/ottla-io/ottla/internal/env/process"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/server"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Options say what cluster is to be made.
type Options struct {
	// Dir holds a folder for each node. If nodes are there already they keep their addresses and files.
	Dir string
	// Brokers and Controllers are how many. Without controllers the first broker is one too.
	Brokers, Controllers int
	// Port is that of the first broker; the other brokers follow, and then the controllers. 0 = any free ones.
	Port int
	// RequirePort refuses existing nodes that have another Port.
	RequirePort bool
	Remote      Remote
	// Memory, if set, replaces TCP and Port.
	Memory *memnet.Network
	// IsTemporary says that Dir is deleted after Close, so the nodes skip every fsync. A node cannot tell,
	// because its writes survive a kill anyway.
	IsTemporary bool
	// Settings go into the server.properties of each node, and win over what stands there by itself.
	// For existing nodes they last until Close.
	Settings []Setting
	// Resources are those of the process; the default limits of the nodes follow from them.
	Resources server.Resources
	// Security applies to a new cluster.
	Security Security
	// Version is that of node.Options.
	Version string
	// Logger is that of a node.
	Logger func(n *Node) *slog.Logger
	// Env makes the env of a node's life. Default: real.New.
	Env func(n *Node, o real.Options) env.Env
	// Lab replaces Env, and the consoles of single nodes, by those of OpenConsole.
	Lab bool
	// OnFault is told why a node cannot go on. Any goroutine.
	OnFault func(n *Node, err error)
}

// Setting is a key of server.properties with its value.
type Setting struct{ Key, Value string }

// Cluster is the nodes of a cluster.
type Cluster struct {
	o     Options
	ports *real.Ports
	lab   *lab    // nil without Options.Lab
	Nodes []*Node // brokers first

	security Security // what the nodes' files have, which may be older than Options.Security

	isMuted atomic.Bool // see MuteWarnings
}

// New makes the folders of a cluster, or takes what is there. Nothing runs yet. Errors: folders that belong to a cluster of another
// shape; wrong settings; ports in use where they were chosen.
func New(o Options) (*Cluster, error) {
	if o.Brokers < 1 || o.Brokers > 100 || o.Controllers < 0 || o.Controllers > 100 {
		return nil, fmt.Errorf("a cluster of %d brokers and %d controllers: there must be 1 to 100 brokers, and 0 to 100 controllers", o.Brokers, o.Controllers)
	}
	if err := o.checkAddresses(); err != nil {
		return nil, err
	}
	if o.Env == nil {
		o.Env = func(_ *Node, o real.Options) env.Env { return real.New(o) }
	}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, err
	}
	o.Dir = dir
	c := &Cluster{o: o, ports: &real.Ports{}}
	if c.shape(); o.Lab {
		c.lab = newLab(c)
	}
	e := process.New(real.Options{NoFsync: o.IsTemporary}, process.Options{})
	found, err := c.find(e.FS())
	if err == nil && !found {
		err = c.create(e)
	}
	if err == nil {
		err = c.load(e.FS(), found)
	}
	if err == nil && found {
		err = c.checkStoredAddresses()
	}
	if err == nil && o.Security.protocol() != config.Plaintext && c.ClientFile() == "" {
		err = fmt.Errorf("%s holds a cluster without security: name another directory", o.Dir)
	}
	if err != nil {
		return nil, errors.Join(err, c.ports.Close())
	}
	return c, nil
}

// shape names the nodes.
func (c *Cluster) shape() {
	add := func(id int, broker, controller bool) {
		name := fmt.Sprintf("broker-%d", id)
		if !broker {
			name = fmt.Sprintf("controller-%d", id)
		}
		c.Nodes = append(c.Nodes, &Node{c: c, ID: int32(id), Broker: broker, Controller: controller, Dir: filepath.Join(c.o.Dir, name)})
	}
	for i := range c.o.Brokers {
		add(1+i, true, i == 0 && c.o.Controllers == 0)
	}
	for i := range c.o.Controllers {
		add(firstController+i, false, true)
	}
}

// find looks for the folders of an earlier run.
func (c *Cluster) find(fsys env.FS) (bool, error) {
	entries, err := fsys.ReadDir(c.o.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	there := map[string]bool{}
	for _, e := range entries {
		name := e.Name()
		if strings.HasPrefix(name, "broker-") || strings.HasPrefix(name, "controller-") {
			there[filepath.Join(c.o.Dir, name)] = true
		}
	}
	if len(there) == 0 {
		return false, nil
	}
	whole := len(there) == len(c.Nodes)
	for _, n := range c.Nodes {
		whole = whole && there[n.Dir]
	}
	if !whole {
		return false, fmt.Errorf("%s holds another cluster, of %d nodes: ask for as many brokers and controllers as it has, or name another directory", c.o.Dir, len(there))
	}
	return true, nil
}

// create chooses ports, writes the configurations and formats the folders.
func (c *Cluster) create(e env.Env) error {
	if strings.Contains(c.o.Dir, ",") && !c.o.sets("log.dirs") {
		return fmt.Errorf("the directory %s has a comma, at which log.dirs would split it: choose another one", c.o.Dir)
	}
	if err := c.choosePorts(); err != nil {
		return err
	}
	if err := e.FS().MkdirAll(c.o.Dir, 0o755|env.Public); err != nil { // otherwise every node would report the error
		return err
	}
	p := &plan{o: c.o}
	if err := p.secure(e.FS()); err != nil {
		return err
	}
	var bootstrap, voters []string
	for _, n := range c.Nodes {
		if n.Controller {
			bootstrap = append(bootstrap, n.ControllerAddr)
			voters = append(voters, fmt.Sprintf("%d@%s:%s", n.ID, n.ControllerAddr, uuid.Draw(e.Rand().Read)))
		}
	}
	p.bootstrap = strings.Join(bootstrap, ",")
	clusterID := uuid.Draw(e.Rand().Read).String()
	return c.each(func(n *Node) error {
		cfg, err := config.Load(propertiesFile, []byte(p.properties(n)))
		if err != nil {
			return err
		}
		o := format.Options{Config: cfg, ClusterID: clusterID, Now: e.Now(), Scram: p.scram, InitialControllers: strings.Join(voters, ",")}
		if !n.Controller {
			o.InitialControllers, o.NoInitialControllers = "", true
		}
		if err := e.FS().MkdirAll(n.Dir, 0o755); err != nil {
			return err
		}
		if _, err := format.Format(e.FS(), e.Rand(), o); err != nil {
			return err
		}
		return env.WriteFileAtomic(e.FS(), filepath.Join(n.Dir, propertiesFile), []byte(p.properties(n)), 0o600)
	})
}

// load reads the configurations. The files of an earlier run may lack Options.Settings.
func (c *Cluster) load(fsys env.FS, isEarlierRun bool) (err error) {
	var overrides []config.Entry
	if isEarlierRun {
		if overrides, err = asEntries(c.o.Settings); err != nil {
			return err
		}
	}
	for _, n := range c.Nodes {
		path := filepath.Join(n.Dir, propertiesFile)
		text, err := env.ReadFile(fsys, path)
		if err != nil {
			return err
		}
		if n.cfg, err = config.Load(path, text, overrides...); err != nil {
			return err
		}
		n.cfg.FixesProviders = true
		if err := n.checkNotCopied(fsys); err != nil {
			return err
		}
		n.readAddresses()
		if n == c.Nodes[0] {
			c.security = storedSecurity(text)
		}
	}
	return nil
}

// checkNotCopied refuses a node whose directory was copied or moved with its data. Its configuration has
// absolute paths, so a copy would change the data of its original.
func (n *Node) checkNotCopied(fsys env.FS) error {
	logDir := filepath.Clean(n.cfg.LogDirs[0])
	origin, isGenerated := strings.CutSuffix(logDir, filepath.Join("/", filepath.Base(n.Dir), "data"))
	own, _ := fsys.Stat(filepath.Join(n.Dir, "data")) // the start reports what it cannot open
	configured, _ := fsys.Stat(logDir)
	if !isGenerated || origin == n.c.o.Dir || own == nil || os.SameFile(own, configured) {
		return nil
	}
	return fmt.Errorf("%s was copied or moved from %s, and would use the data there: replace that path in each .properties file, such as %s",
		n.c.o.Dir, origin, filepath.Join(n.Dir, propertiesFile))
}

// Start starts all nodes, and returns when they serve. After an error Close is to be called.
func (c *Cluster) Start() error { return c.each((*Node).Start) }

// Launch opens all nodes, and starts them in the background. The channel gets nil when all serve,
// or the first error, since the others may wait for the failed node forever.
func (c *Cluster) Launch() <-chan error {
	waits := make([]func() error, len(c.Nodes))
	var opening sync.WaitGroup
	for i, n := range c.Nodes {
		opening.Go(func() { waits[i] = n.launch() })
	}
	opening.Wait()

	results := make(chan error, len(c.Nodes)+1)
	var starting sync.WaitGroup
	for i, n := range c.Nodes {
		starting.Go(func() {
			if err := waits[i](); err != nil {
				results <- fmt.Errorf("node %d: %w", n.ID, err)
			}
		})
	}
	go func() {
		starting.Wait()
		results <- nil
	}()
	return results
}

// Close stops what runs: controllers last, as brokers need one to leave in order.
func (c *Cluster) Close() {
	if c.lab != nil {
		c.lab.close()
	}
	for _, controllers := range []bool{false, true} {
		_ = c.each(func(n *Node) error {
			if n.Controller == controllers {
				n.Stop()
			}
			return nil
		})
	}
	_ = c.ports.Close()
	if c.o.Memory != nil {
		c.o.Memory.Close()
	}
}

// EnvOptions returns the options of an env on the cluster's network.
func (c *Cluster) EnvOptions() real.Options {
	if c.o.Memory != nil {
		return real.Options{Listen: c.o.Memory.Listen, Dial: c.o.Memory.Dial}
	}
	return real.Options{Listen: c.ports.Listen}
}

// Dir is the folder that holds those of the nodes.
func (c *Cluster) Dir() string { return c.o.Dir }

// BootstrapServers is what clients are given.
func (c *Cluster) BootstrapServers() string {
	var list []string
	for _, n := range c.Nodes {
		if n.Broker {
			list = append(list, n.Addr)
		}
	}
	return strings.Join(list, ",")
}

// each does something with all nodes at the same time.
func (c *Cluster) each(fn func(n *Node) error) error {
	errs := make([]error, len(c.Nodes))
	var all sync.WaitGroup
	for i, n := range c.Nodes {
		all.Go(func() {
			if err := fn(n); err != nil {
				errs[i] = fmt.Errorf("node %d: %w", n.ID, err)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/node"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// properties is the configuration of the node on machine n1.
const properties = `process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=n1:9093
listeners=PLAINTEXT://n1:9092,CONTROLLER://n1:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
log.dirs=/data
offsets.topic.num.partitions=2
offsets.topic.replication.factor=1
group.initial.rebalance.delay.ms=0
`

// Options configure a World.
type Options struct {
	Env envsim.Options
	// Properties add to or override the node's default settings.
	Properties string
	// Fsyncs come before Properties.
	Fsyncs Fsyncs
	// FS, if set, wraps the node's file system, so that a test can plant a bug such as a missing
	// fsync.
	FS func(env.FS) env.FS
}

// World is one machine with a combined node and one machine with a client.
type World struct {
	*envsim.World
	opts    Options
	cfg     *config.Node
	Machine *envsim.Node // the current incarnation
	Client  *envsim.Node
	conn    *rpc.Client

	Node    *node.Node
	running bool
	Err     error // why the node failed to start or stopped
}

// New creates a world and formats its node without starting it.
func New(seed uint64, o Options) (*World, error) {
	w := &World{World: envsim.NewWorld(seed, o.Env), opts: o}
	text := properties + strings.Join(append(o.Fsyncs.Settings(), o.Properties), "\n")
	entries, _ := config.ParseProperties("server.properties", []byte(text))
	var err error
	if w.cfg, err = config.New(entries); err != nil {
		return nil, err
	}
	w.Machine, w.Client = w.NewNode("n1"), w.NewNode("client")
	w.Machine.Do("format", func() {
		err = w.Machine.FS().MkdirAll("/data", 0o755)
		if err == nil {
			_, err = format.Standalone(w.Machine.FS(), w.Machine.Rand(), w.Machine.Now(), w.cfg)
		}
		if err == nil {
			err = w.Machine.FS().SyncDir("/")
		}
	})
	w.RunFor(time.Second)
	return w, err
}

// machineEnv replaces the file system of a machine's env.
type machineEnv struct {
	*envsim.Node
	fs env.FS
}

func (e machineEnv) FS() env.FS { return e.fs }

// Start starts the node. Running reports when it has finished starting.
func (w *World) Start() {
	w.running, w.Err = false, nil
	var e env.Env = w.Machine
	if w.opts.FS != nil {
		e = machineEnv{w.Machine, w.opts.FS(w.Machine.FS())}
	}
	w.Machine.Do("start", func() {
		n, err := node.Open(node.Options{
			Env: e, Config: w.cfg, Hostname: "n1", OnFault: func(err error) { w.Err = err }, JournalFixedBytes: w.opts.Fsyncs.JournalFixedBytes,
		})
		if err != nil {
			w.Err = err
			return
		}
		w.Node = n
		n.Start(func(err error) {
			w.running = err == nil
			if err != nil {
				w.Err = err
			}
		})
	})
	w.Client.Do("connect", func() { w.conn = rpc.NewClient(w.Client, "n1:9092", "sim") })
}

// StartAndWait starts the node and waits until it serves.
func (w *World) StartAndWait() error {
	w.Start()
	if !w.RunUntil(time.Minute, func() bool { return w.running || w.Err != nil }) {
		return fmt.Errorf("the node does not serve after a minute")
	}
	return w.Err
}

// Running reports whether the node serves and its machine is up.
func (w *World) Running() bool { return w.running && w.Machine.Alive() }

// Restart boots the machine's next incarnation after a crash or a kill.
func (w *World) Restart() { w.Machine = w.Machine.Restart() }

// Shutdown shuts the node down cleanly and waits for it.
func (w *World) Shutdown() error {
	stopped := false
	w.Machine.Do("stop", func() { w.Node.Shutdown(func() { stopped = true }) })
	if !w.RunUntil(time.Minute, func() bool { return stopped || !w.Machine.Alive() }) {
		return fmt.Errorf("the node has not stopped after a minute")
	}
	w.running = false
	return nil
}

// Response is the outcome of a request.
type Response struct {
	Resp protocol.Response
	Err  error
	Done bool
}

// Send sends a request from the client's machine.
func (w *World) Send(req protocol.Request, version int16) *Response {
	a := &Response{}
	w.Client.Do("send", func() {
		w.conn.Send(req, version, 20*time.Second, func(resp protocol.Response, err error) {
			a.Resp, a.Err, a.Done = resp, err, true
		})
	})
	return a
}

// Request sends a request and waits for its response.
func (w *World) Request(req protocol.Request, version int16) (protocol.Response, error) {
	a := w.Send(req, version)
	if !w.RunUntil(time.Minute, func() bool { return a.Done }) {
		return nil, fmt.Errorf("%T got no response", req)
	}
	return a.Resp, a.Err
}

// RequestWithRetries is Request for reads. It retries if the connection fails.
func (w *World) RequestWithRetries(req protocol.Request, version int16) (resp protocol.Response, err error) {
	for range 10 {
		if resp, err = w.Request(req, version); err == nil {
			return resp, nil
		}
	}
	return nil, err
}

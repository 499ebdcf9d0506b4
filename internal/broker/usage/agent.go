package usage

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/balancer/ledger"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	requestTimeout = 10 * time.Second
	// retryDelay follows a failure that a failover or a restart explains.
	retryDelay = time.Second
	// maxRefusals is how many reports in a row a controller must refuse before that is a condition.
	maxRefusals = 3
	// maxPause bounds the doubling pause for a controller without the API, which logs an error each time.
	maxPause = 10 * time.Minute
)

// Options configure an Agent.
type Options struct {
	Env         env.Env
	Config      *config.Node
	Replicas    *replica.Manager
	BrokerEpoch func() int64
	Conditions  *condition.Set
	Dialer      rpc.Dialer
	// ControllerAddress returns a controller's host:port, or "".
	ControllerAddress func(id int32) string
	// Local handles a report in this process. It is nil unless the node is a controller too.
	Local func(*protocol.UsageRequest) *protocol.UsageResponse
}

// Agent is an image.Publisher. It must follow the broker's publisher, so that the replicas exist.
type Agent struct {
	Options
	queue env.Queue

	// Only the loader's queue uses these.
	published    ledger.Settings
	hasImage     bool
	isAwake      bool // the queue has work, and needs every image
	latestLeader raft.LeaderAndEpoch

	// Only the agent's queue uses these.
	img      *image.Image
	settings ledger.Settings
	leader   raft.LeaderAndEpoch
	client   *rpc.Client
	timer    env.Timer
	// isBusy is set while a job runs, and isDue if another must follow it at once.
	isBusy, isDue bool
	inFlight      bool
	refusals      int

	relocator relocator // only the one running job uses it
}

// New returns an Agent that has no image yet.
func New(o Options) *Agent {
	a := &Agent{Options: o, queue: o.Env.NewQueue("usage"), latestLeader: raft.LeaderAndEpoch{LeaderID: raft.NoNode}}
	a.leader, a.relocator = a.latestLeader, relocator{broker: o.Config.NodeID, replicas: o.Replicas, logger: o.Env.Logger()}
	return a
}

// Close stops the reports.
func (a *Agent) Close() {
	a.queue.Post("close", func() {
		a.settings.Enabled = false
		a.disconnect()
	})
	a.queue.Close(nil)
}

// Name implements image.Publisher.
func (*Agent) Name() string { return "UsageAgent" }

// OnMetadataUpdate implements image.Publisher.
func (a *Agent) OnMetadataUpdate(d *image.Delta, img *image.Image, _ image.Manifest) {
	before, hadImage := a.published, a.hasImage
	if a.hasImage = true; !hadImage || ledger.Changed(d) {
		a.published = ledger.ReadSettings(a.Config, img)
	}
	wasAwake := a.isAwake
	if a.isAwake = a.published.Enabled || ledger.Text(img) != ""; !a.isAwake && !wasAwake {
		return
	}
	settings, leader := a.published, a.latestLeader
	isUrgent := !wasAwake || settings != before ||
		ledger.Changed(d) && !slices.Equal(relocationsOf(d.Base(), a.Config.NodeID), relocationsOf(img, a.Config.NodeID))
	a.queue.Post("image", func() {
		a.img, a.settings = img, settings
		if a.follow(leader) || isUrgent {
			a.run()
		}
	})
}

// OnControllerChange implements image.Publisher.
func (a *Agent) OnControllerChange(l raft.LeaderAndEpoch) {
	if a.latestLeader = l; a.isAwake {
		a.queue.Post("controller change", func() {
			if a.follow(l) {
				a.run()
			}
		})
	}
}

// follow notes the active controller, and reports whether it is a new one.
func (a *Agent) follow(l raft.LeaderAndEpoch) bool {
	if l == a.leader {
		return false
	}
	a.disconnect()
	a.leader, a.refusals = l, 0
	return true
}

func (a *Agent) disconnect() {
	if a.client != nil {
		a.client.Close()
	}
	a.client, a.inFlight = nil, false
}

func (a *Agent) runAfter(d time.Duration) {
	if a.timer != nil {
		a.timer.Stop()
	}
	a.timer = a.queue.After(d, "report usage", a.run)
}

// run carries out the ledger's relocations, and then measures the disks and sends the report.
func (a *Agent) run() {
	if a.isDue = a.isBusy; a.isBusy {
		return
	}
	a.isBusy = true
	img, isEnabled := a.img, a.settings.Enabled
	a.Env.Go("measure disks", func() {
		a.relocator.apply(img)
		var req *protocol.UsageRequest
		if isEnabled {
			req = a.measure(img)
		}
		a.queue.Post("measured", func() {
			a.isBusy = false
			a.send(req)
			if a.isDue {
				a.run()
			}
		})
	})
}

func (a *Agent) measure(img *image.Image) *protocol.UsageRequest {
	req := &protocol.UsageRequest{
		BrokerID: a.Config.NodeID, BrokerEpoch: a.BrokerEpoch(), MetadataOffset: img.Provenance.Offset, MinISRExcludesAdding: true,
	}
	for _, dir := range a.Replicas.Directories() {
		if dir.Err != nil {
			continue
		}
		usage := protocol.DirUsage{ID: dir.ID, Total: dir.Total, Usable: dir.Usable}
		for _, log := range dir.Logs {
			if t := img.Topics.ByName(log.Topic); t != nil {
				id := protocol.PartitionID{TopicID: t.ID, Partition: log.Partition}
				usage.Logs = append(usage.Logs, protocol.LogUsage{PartitionID: id, Future: log.Future, Size: log.Size})
			}
		}
		req.Dirs = append(req.Dirs, usage)
	}
	return req
}

func (a *Agent) send(req *protocol.UsageRequest) {
	if req == nil || !a.settings.Enabled {
		a.disconnect()
		a.setProblem("")
		return
	}
	a.runAfter(a.settings.Interval)
	switch id := a.leader.LeaderID; {
	case id == raft.NoNode, a.inFlight:
	case id == a.Config.NodeID && a.Local != nil:
		a.onResponse(a.Local(req), nil)
	default:
		if a.client == nil {
			a.client = a.Dialer.NewClient(a.Env, rpc.Peer{
				Name: fmt.Sprint("controller ", id), ClientID: fmt.Sprint(a.Config.NodeID, "-usage"),
				Address: func() string { return a.ControllerAddress(id) },
			})
		}
		client := a.client
		a.inFlight = true
		client.Send(req, 0, requestTimeout, func(resp protocol.Response, err error) {
			a.queue.Post("usage response", func() {
				if a.client == client {
					a.inFlight = false
					r, _ := resp.(*protocol.UsageResponse)
					a.onResponse(r, err)
				}
			})
		})
	}
}

func (a *Agent) onResponse(resp *protocol.UsageResponse, err error) {
	var problem string
	switch {
	case errors.Is(err, rpc.ErrDisconnected):
		problem = "closes the connection on this broker's disk reports, so it runs Apache Kafka"
	case err == nil && resp.ErrorCode == kerr.InvalidConfig.Code:
		problem = "does not have ottla.balancer.enable=true"
	case err == nil && resp.ErrorCode == kerr.None:
		a.refusals = 0
		a.setProblem("")
		return
	}
	if problem != "" {
		a.refusals++
	}
	if problem == "" || a.refusals < maxRefusals {
		a.runAfter(min(retryDelay, a.settings.Interval))
		return
	}
	a.setProblem(fmt.Sprintf("the active controller, node %d, %s", a.leader.LeaderID, problem))
	if err != nil {
		a.runAfter(min(min(a.settings.Interval, maxPause)<<min(a.refusals-maxRefusals, 10), maxPause))
	}
}

// setProblem raises this broker's condition, or clears it if detail is empty. Its subject differs
// from that of the balancer's condition, which a combined node may have too.
func (a *Agent) setProblem(detail string) {
	subject := condition.Subject{Node: strconv.Itoa(int(a.Config.NodeID))}
	if detail == "" {
		a.Conditions.Clear(condition.BalancerPaused, subject)
	} else if a.Conditions.Raise(condition.BalancerPaused, subject, detail) {
		a.Env.Logger().Warn("Balancer cannot run, although ottla.balancer.enable is on", "reason", detail)
	}
}

package report

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	requestTimeout = 2 * time.Second
	// A controller that keeps closing the connection on a report does not have the API, and may log
	// an error each time. It gets no report for a time that doubles from minPause to maxPause.
	minPause, maxPause = 5 * time.Second, 10 * time.Minute
)

// Quorum is the node's view of the controllers. Its methods never block. *raft.Quorum implements it.
type Quorum interface {
	LeaderAndEpoch() raft.LeaderAndEpoch
	Voters() *raft.VoterSet
	ControllerAddress(id int32) string
}

// Network leads to the controllers.
type Network struct {
	Env    env.Env
	NodeID int32
	Quorum Quorum
	Dialer rpc.Dialer
}

// peer is the connection to one controller. Only its owner's queue uses it.
type peer struct {
	id       int32
	client   *rpc.Client // nil while there is nothing to report
	inFlight int
	// unansweredSince is the monotonic time of the first report since the last response, or 0.
	unansweredSince time.Duration
	disconnects     int // consecutive reports on which the controller closed the connection
	pausedUntil     time.Duration
	demoted         string // from the latest response
}

func (p *peer) isPaused(now time.Duration) bool { return now < p.pausedUntil }

// send sends a report, and runs done on the queue with the response, or with nil.
func (p *peer) send(n *Network, queue env.Queue, req *protocol.ReportRequest, done func(*protocol.ReportResponse)) {
	if p.client == nil {
		p.client = n.Dialer.NewClient(n.Env, rpc.Peer{
			Name: fmt.Sprint("controller ", p.id), ClientID: fmt.Sprint(n.NodeID, "-report"),
			Address: func() string { return n.Quorum.ControllerAddress(p.id) },
		})
	}
	if p.unansweredSince == 0 {
		p.unansweredSince = n.Env.Monotonic()
	}
	p.inFlight++
	p.client.Send(req, 0, requestTimeout, func(resp protocol.Response, err error) {
		queue.Post("report response", func() {
			p.inFlight--
			r, _ := resp.(*protocol.ReportResponse)
			switch {
			case r != nil:
				p.unansweredSince, p.disconnects = 0, 0
			case errors.Is(err, rpc.ErrClosed):
			case errors.Is(err, rpc.ErrDisconnected):
				p.onDisconnect(n.Env.Monotonic())
			default:
				p.disconnects = 0
			}
			done(r)
		})
	})
}

// onDisconnect pauses the reports from the second broken connection in a row. The first may be a
// restart of the controller.
func (p *peer) onDisconnect(now time.Duration) {
	p.unansweredSince = 0 // the controller is reachable
	p.disconnects++
	if p.disconnects >= 2 {
		p.pausedUntil = now + min(minPause<<min(p.disconnects-2, 16), maxPause)
	}
}

func (p *peer) close() {
	if p.client != nil {
		p.client.Close()
	}
	p.client, p.unansweredSince, p.demoted = nil, 0, ""
}

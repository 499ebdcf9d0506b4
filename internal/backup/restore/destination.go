package restore

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
)

const clientID = "ottla-restore"

// requestTimeout is longer than a broker needs to give up on the restore's port or on another broker.
const requestTimeout = time.Minute

// destination is the client of the cluster that gets the topics.
type destination struct {
	task      *task.Task
	dialer    rpc.Dialer
	addresses []string
	turn      int
	client    *rpc.Client // nil until the next request

	// The cluster as connect has found it.
	clusterID string
	hasTopic  map[string]bool
	brokers   []protocol.MetadataResponseBroker // those that run
}

// at returns a client of one broker, which the caller disconnects.
func (d *destination) at(host string, port int32) *destination {
	return &destination{task: d.task, dialer: d.dialer, addresses: []string{config.HostPort{Host: host, Port: int(port)}.String()}}
}

func (d *destination) disconnect() {
	if d.client != nil {
		d.client.Close()
	}
	d.client = nil
}

// send asks one broker. After a failure, the next request goes to the next.
func (d *destination) send(req protocol.Request, version int16, timeout time.Duration) (protocol.Response, error) {
	addr := d.addresses[d.turn%len(d.addresses)]
	if d.client == nil {
		d.client = d.dialer.NewClient(d.task.Env, rpc.Peer{Name: addr, ClientID: clientID, Address: rpc.At(addr)})
	}
	resp, err := task.Await(d.task, func(done func(protocol.Response, error)) { d.client.Send(req, version, timeout, done) })
	if err != nil {
		d.disconnect()
		d.turn++
		return nil, fmt.Errorf("broker %s: %w", addr, err)
	}
	return resp, nil
}

func ask[R protocol.Response](d *destination, req protocol.Request, version int16) (R, error) {
	resp, err := d.send(req, version, requestTimeout)
	typed, _ := resp.(R)
	return typed, err
}

func askMirror[Resp, Req any](d *destination, op protocol.MirrorOp, body Req) (Resp, error) {
	resp, err := d.send(mirrorapi.Request(op, body), 0, requestTimeout)
	if errors.Is(err, rpc.ErrDisconnected) {
		err = fmt.Errorf("%w; it has stopped, or it runs Apache Kafka, which cannot take records with given offsets: restore into Ottla", err)
	}
	return mirrorapi.Result[Resp](resp, err)
}

// connect reads the cluster's metadata from the first bootstrap server that responds.
func (d *destination) connect() (err error) {
	req := protocol.NewMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation = nil, false
	for range d.addresses {
		var resp protocol.Response
		resp, err = d.send(req, 12, max(10*time.Second, d.dialer.SetupTimeout))
		m, ok := resp.(*protocol.MetadataResponse)
		if !ok || m.ClusterId == nil {
			continue
		}
		d.clusterID = *m.ClusterId
		d.brokers = m.Brokers
		d.hasTopic = map[string]bool{}
		for _, t := range m.Topics {
			if t.Name != nil {
				d.hasTopic[*t.Name] = true
			}
		}
		return nil
	}
	return fmt.Errorf("cannot read the cluster's metadata; check --bootstrap-server and --command-config: %w", err)
}

func isDenial(err error) bool {
	return errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) ||
		errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.SecurityDisabled)
}

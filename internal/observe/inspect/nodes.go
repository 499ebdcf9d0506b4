package inspect

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/broker/configadmin"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/controller"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/server"
)

// Status is what every page of a console needs from every node. Its cost does not depend on the
// number of partitions.
var Status = define("status", (*Inspector).status)

// NodeStatus is the result of Status.
type NodeStatus struct {
	Time     time.Time // of the node's clock
	Quorum   raft.Status
	Sessions []controller.Session // on the active controller
	State    string               // of the broker's lifecycle

	Conditions condition.Report

	MessagesIn, BytesIn, BytesOut, ReplicationBytesIn int64
}

// status includes the quorum's steps after the time that have gives for this node, if it gives one.
func (i *Inspector) status(ctx context.Context, have map[int32]int64) (s NodeStatus, _ error) {
	if i.isClosed() {
		return s, rpc.ErrClosed
	}
	s.Quorum = i.quorumStatus(ctx)
	s.Conditions = i.report(ctx)
	s.Time = s.Conditions.Time
	after, wanted := have[i.n.ID()]
	s.Quorum.Steps = slices.DeleteFunc(s.Quorum.Steps, func(step raft.Step) bool { return !wanted || step.Time <= after })
	if c := i.n.Controller(); c != nil && c.Active() {
		ctx, cancel := context.WithTimeout(ctx, Timeout/4)
		defer cancel()
		s.Sessions, _ = Await(ctx, c.Sessions) // a busy controller still has a status
	}
	if b := i.n.Broker(); b != nil {
		t := &i.n.Replicas().Traffic
		s.State, s.MessagesIn, s.BytesIn = b.State().String(), t.MessagesIn.Load(), t.BytesIn.Load()
		s.BytesOut, s.ReplicationBytesIn = t.BytesOut.Load(), t.ReplicationBytesIn.Load()
	}
	return s, nil
}

// quorumStatus returns the zero status if the quorum does not respond, as when it waits for a stalled disk, so that the node
// can still report that disk.
func (i *Inspector) quorumStatus(ctx context.Context) raft.Status {
	patience := Timeout * 2 / 5
	if i.n.DiskStalled() {
		patience = Timeout / 10
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	status, _ := Await(ctx, i.n.Quorum().Status)
	return status
}

// Broker describes a broker's directories, requests, clients and settings.
var Broker = defineOnBroker("broker", (*Inspector).broker)

// BrokerDetail is the result of Broker.
type BrokerDetail struct {
	Directories []Directory
	Requests    []Request
	Clients     []Client
	Settings    []Setting
	Waiting     int // requests in the purgatory
}

// Directory is a log directory. Sizes are bytes.
type Directory struct {
	Path, Error         string
	Logs, ToLoad        int
	Size, Total, Usable int64
	Cordoned            bool
}

// Used is what the volume holds.
func (d Directory) Used() int64 { return d.Total - d.Usable }

// Request is the latency of an API.
type Request struct {
	API         string
	Count       int64
	Median, P99 time.Duration
}

// Client counts the connections of one client software.
type Client struct {
	Listener, Software, Version string
	Connections                 int
}

func (i *Inspector) broker(ctx context.Context, _ struct{}) (BrokerDetail, error) {
	d := BrokerDetail{Waiting: i.n.Replicas().Waiting(), Settings: i.Settings(ctx, image.ResourceBroker, strconv.Itoa(int(i.n.ID())))}
	for _, dir := range i.n.Logs().Usage() {
		out := Directory{Path: dir.Path, Logs: dir.Logs, Size: dir.Size, ToLoad: dir.ToLoad, Total: dir.Total, Usable: dir.Usable, Cordoned: dir.Cordoned}
		if dir.Err != nil {
			out.Error = dir.Err.Error()
		}
		d.Directories = append(d.Directories, out)
	}
	for _, r := range i.n.Server().Requests(0.5, 0.99) {
		total := r.Times[server.Total]
		d.Requests = append(d.Requests, Request{r.API, total.Count, total.Quantiles[0], total.Quantiles[1]})
	}
	for _, l := range i.n.Server().Listeners() {
		for s, n := range l.Software {
			d.Clients = append(d.Clients, Client{l.Name, s.Name, s.Version, n})
		}
	}
	slices.SortFunc(d.Clients, func(a, b Client) int {
		return cmp.Or(strings.Compare(a.Listener, b.Listener), strings.Compare(a.Software, b.Software), CompareVersions(a.Version, b.Version))
	})
	return d, nil
}

// CompareVersions puts 0.9.0 before 0.10.0.
func CompareVersions(a, b string) int {
	return slices.CompareFunc(strings.Split(a, "."), strings.Split(b, "."), func(x, y string) int {
		return cmp.Or(cmp.Compare(leadingDigits(x), leadingDigits(y)), strings.Compare(x, y))
	})
}

func leadingDigits(s string) int { return len(s) - len(strings.TrimLeft(s, "0123456789")) }

// Setting is an effective setting. Source has the name that DescribeConfigs gives it.
type Setting struct{ Name, Value, Source, Default string }

// DefaultSource is the Source of a setting that nobody has set.
const DefaultSource = "DEFAULT_CONFIG"

var sources = map[int8]string{1: "DYNAMIC_TOPIC_CONFIG", 2: "DYNAMIC_BROKER_CONFIG", 3: "DYNAMIC_DEFAULT_BROKER_CONFIG", 4: "STATIC_BROKER_CONFIG", 5: DefaultSource}

// Settings returns what DescribeConfigs on this node says about a resource, so without secrets.
func (i *Inspector) Settings(ctx context.Context, resourceType int8, name string) (all []Setting) {
	resp, err := handle(context.WithoutCancel(ctx), configadmin.New(i.n.Config(), i.n.Image).DescribeConfigs, 4, &protocol.DescribeConfigsRequest{
		IncludeSynonyms: true, Resources: []protocol.DescribeConfigsRequestDescribeConfigsResource{{ResourceType: resourceType, ResourceName: name}},
	})
	if err != nil {
		return nil
	}
	for _, c := range resp.Results[0].Configs {
		s := Setting{Name: c.Name, Value: Clip(deref(c.Value)), Source: sources[c.ConfigSource]}
		if c.IsSensitive && s.Source != DefaultSource {
			s.Value = explain.Hidden
		}
		if k := len(c.Synonyms) - 1; k >= 0 && sources[c.Synonyms[k].Source] == DefaultSource {
			if s.Default = deref(c.Synonyms[k].Value); c.Synonyms[k].Name != c.Name {
				s.Default = c.Synonyms[k].Name + "=" + s.Default // its unit may differ
			}
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b Setting) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// Follower sums up, on a leader, what another broker copies from it.
var Follower = defineOnBroker("follower", (*Inspector).follower)

// Copying is the result of Follower.
type Copying struct {
	Partitions int
	Located    int   // the partitions in which the leader knows the follower's position
	Lag        int64 // offsets
	Position   int64 // the sum of the follower's log end offsets
}

func (i *Inspector) follower(_ context.Context, id int32) (c Copying, _ error) {
	var s replica.Status
	i.n.Replicas().Each(func(p *replica.Partition) {
		p.Describe(&s, 0)
		for _, f := range s.Followers {
			if f.ID != id {
				continue
			}
			if c.Partitions++; f.LogEnd >= 0 {
				c.Located++
				c.Lag, c.Position = c.Lag+s.LogEnd-f.LogEnd, c.Position+f.LogEnd
			}
		}
	})
	return c, nil
}

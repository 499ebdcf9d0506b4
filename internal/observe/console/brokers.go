package console

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/inspect"
)

// brokerCard joins a broker's registration, its own status and its session on the active
// controller. Unknown numbers are -1.
type brokerCard struct {
	ID                          int32
	Epoch                       int64
	Registration, Reason        string
	State, Trouble, Rack        string
	Endpoints, Features         []string
	Directories                 int
	Counts                      diagnosis.BrokerCounts
	SinceHeartbeat, SessionLeft time.Duration
	MetadataLag                 int64
	Problems                    []problem
	SessionBar                  string `json:"-"`
}

// Lifecycle lists the states that a card draws.
func (brokerCard) Lifecycle() []field {
	return []field{{"STARTING", "Starting"}, {"RECOVERY", "Recovery"}, {"RUNNING", "Running"}, {"PENDING_CONTROLLED_SHUTDOWN", "Shutdown"}}
}

func (r *request) brokers() page {
	var cards []brokerCard
	for b := range r.img.Cluster.Brokers() {
		cards = append(cards, r.brokerCard(b))
	}
	return page{Title: "Brokers", template: "brokers", data: cards, Command: r.command("cluster list-endpoints", "--include-fenced-brokers")}
}

func (r *request) brokerCard(b *image.Broker) brokerCard {
	c := brokerCard{
		ID: b.ID, Epoch: b.Epoch, Registration: "unfenced", Rack: valueOr(b.Rack), Directories: len(b.Directories),
		State: valueOr(r.cluster.status(b.ID)).State, Trouble: r.cluster.trouble(b.ID), Counts: valueOr(r.census().Brokers[b.ID]),
		SinceHeartbeat: -1, SessionLeft: -1, MetadataLag: -1, SessionBar: "0",
	}
	c.Problems = r.problemsOfBroker(b.ID)
	if b.Fenced {
		state, reason, _ := r.ledger().Condition(b.ID)
		c.Registration, c.Reason = "fenced", "It "+state+": "+reason+"."
	} else if b.InControlledShutdown {
		c.Registration, c.Reason = "shutting down", plural(c.Counts.Leaders, "leader")+" still to move."
	}
	for _, e := range b.Endpoints {
		c.Endpoints = append(c.Endpoints, e.Name+"://"+e.Address())
	}
	for _, f := range b.Features {
		c.Features = append(c.Features, fmt.Sprintf("%s %d–%d", f.Name, f.Min, f.Max))
	}
	leader := valueOr(r.cluster.status(r.cluster.Leader))
	for _, s := range leader.Sessions {
		if s.Broker != b.ID || s.SinceHeartbeat < 0 {
			continue
		}
		c.SinceHeartbeat, c.SessionLeft = s.SinceHeartbeat, max(s.Timeout-s.SinceHeartbeat, 0)
		if c.SessionBar = percent(c.SessionLeft, s.Timeout); s.MetadataOffset >= 0 {
			c.MetadataLag = max(leader.Quorum.HighWatermark-1-s.MetadataOffset, 0)
		}
	}
	return c
}

type brokerPage struct {
	Card     brokerCard
	Detail   *inspect.BrokerDetail
	Fetchers []fetcherRow
	Settings *settingsTable
	Gaps     []string
}

// fetcherRow is what a broker copies from one leader, as that leader sees it.
type fetcherRow struct {
	Leader     int32
	Partitions int
	Lag, Rate  int64
}

type settingsTable struct {
	Settings []inspect.Setting
	All      bool
	Toggle   string `json:"-"`
}

// settingsTable leaves out the defaults unless the viewer asks for them.
func (r *request) settingsTable(all []inspect.Setting) *settingsTable {
	if r.query.Has("defaults") {
		return &settingsTable{all, true, r.with("defaults", "")}
	}
	return &settingsTable{slices.DeleteFunc(all, func(s inspect.Setting) bool { return s.Source == inspect.DefaultSource }), false, r.with("defaults", "1")}
}

func (r *request) broker() page {
	id, err := strconv.ParseInt(r.http.PathValue("id"), 10, 32)
	b := r.img.Cluster.Broker(int32(id))
	if err != nil || b == nil {
		return notFound("No such broker is registered.")
	}
	p := brokerPage{Card: r.brokerCard(b)}
	p.Fetchers, p.Gaps = r.fetchers(b.ID)
	if detail, err := inspect.Broker.Ask(r.ctx, r.node, b.ID, struct{}{}); err != nil {
		p.Gaps = append(p.Gaps, gap(b.ID, err))
	} else {
		if r.access.MayCluster(acl.DescribeConfigs) {
			p.Settings = r.settingsTable(detail.Settings)
		}
		p.Detail, detail.Settings = &detail, nil
	}
	return page{
		Title: fmt.Sprintf("Broker %d", id), Parents: []link{{"Brokers", "/brokers"}}, template: "broker", data: p,
		Command: r.command(fmt.Sprintf("explain broker %d", id)),
	}
}

func (r *request) fetchers(follower int32) (rows []fetcherRow, missing []string) {
	leaders := slices.DeleteFunc(r.unfencedBrokers(), func(id int32) bool { return id == follower })
	replies := inspect.Follower.AskAll(r.ctx, r.node, leaders, follower)
	for _, reply := range replies {
		if c := reply.Value; c.Partitions > 0 {
			// The position jumps when a partition comes or goes, so their number is part of the key.
			rate := r.c.rates.of(meterKey{reply.Node, "copied", fmt.Sprint(follower, c.Partitions)}, c.Position)
			rows = append(rows, fetcherRow{reply.Node, c.Partitions, c.Lag, rate})
		}
	}
	return rows, gaps(replies)
}

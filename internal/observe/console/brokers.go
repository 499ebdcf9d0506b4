package console

import (
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
)

// brokerCard joins a broker's registration, its own status and its session on the active
// controller.
type brokerCard struct {
	ID                          int32
	Epoch                       int64
	Registration, Reason        string
	State, Trouble, Rack        string
	Endpoints, Features         []string
	Directories                 int
	Counts                      diagnosis.BrokerCounts
	SinceHeartbeat, SessionLeft amount.Of[time.Duration]
	MetadataLag                 amount.Count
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
		SessionBar: "0",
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
		c.SinceHeartbeat, c.SessionLeft = amount.Exactly(s.SinceHeartbeat), amount.Exactly(max(s.Timeout-s.SinceHeartbeat, 0))
		c.SessionBar = percent(c.SessionLeft.Value(), s.Timeout)
		if s.MetadataOffset >= 0 {
			c.MetadataLag = amount.Exactly(max(leader.Quorum.HighWatermark-1-s.MetadataOffset, 0))
		}
	}
	return c
}

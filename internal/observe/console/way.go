package console

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/survey"
	"github.com/ottla-io/ottla/internal/raft"
)

// way is the console's survey.Way. It takes the nodes' reports from the snapshot, so that a silent node delays no page.
type way struct {
	r        *request
	contacts []survey.Contact
}

func newWay(r *request) *way {
	w, s := &way{r: r}, r.cluster
	clients := w.clients()
	var controllers []survey.Contact
	for _, id := range slices.Sorted(maps.Keys(s.nodes)) {
		relayed := r.node.Relay(r.access, s.nodes[id], clients[id])
		if id == s.Leader && s.foreignQuorum != nil {
			relayed.Quorum = s.foreignQuorum
		}
		isBroker := r.img.Cluster.Broker(id) != nil
		if isBroker {
			w.contacts = append(w.contacts, w.brokerContact(relayed))
		}
		if !isBroker || slices.Contains(s.Voters, id) {
			controllers = append(controllers, survey.Relayed(relayed, true /* isController */))
		}
	}
	w.contacts = append(w.contacts, controllers...)
	return w
}

func (w *way) brokerContact(relayed condition.Relayed) survey.Contact {
	c := survey.Relayed(relayed, false /* isController */)
	if s := w.r.cluster; c.ID == s.self && s.Leader == raft.NoNode {
		c.QuorumError = "it reaches no controller that leads"
	}
	return c
}

// Brokers implements survey.Way.
func (w *way) Brokers(context.Context) (all []diagnosis.Node) {
	unfenced := w.r.unfencedBrokers()
	for _, c := range w.contacts {
		if !c.IsController && slices.Contains(unfenced, c.ID) {
			all = append(all, c.Node)
		}
	}
	return all
}

// Cluster implements survey.Way. The console tries none of the brokers' addresses, which are meant for the clients' machines.
func (w *way) Cluster(context.Context) survey.Sight {
	r := w.r
	if !r.node.Node().HasMetadata() {
		return survey.Sight{Contacts: w.contacts, IsIncomplete: true, NotChecked: []string{fmt.Sprintf("brokers and partitions: node %d has not loaded the metadata", r.cluster.self)}}
	}
	layout := r.node.Node().Layout()
	sight := survey.Sight{Contacts: w.contacts, Image: r.img, Census: r.census(), Emptied: layout.Emptied, Listeners: diagnosis.ByListener(layout.Endpoints)}
	if r.access.MayCluster(acl.DescribeConfigs) {
		sight.Protected = r.img.Configs.Get(image.ResourceBroker, "")[config.ProtectedTopicsKey]
	}
	return sight
}

// Groups implements survey.Way.
func (w *way) Groups(ctx context.Context, broker diagnosis.Node, query condition.Query) (condition.GroupSurvey, error) {
	r := w.r
	key := fmt.Sprintf("%d %q %s", broker.ID, r.viewer.Principal, r.access.ClientHost()) // ACLs look at the principal and the host
	reply := r.c.applications.groups.get(key, func() inspect.Reply[condition.GroupSurvey] {
		groups, err := inspect.Progress.Ask(ctx, r.node, broker.ID, inspect.ProgressOf{Viewer: r.viewer, Silent: query.Silent})
		return inspect.Reply[condition.GroupSurvey]{Value: groups, Err: err}
	})
	return reply.Value, reply.Err
}

// clients returns the whole tables of refusals of the nodes that have a status.
func (w *way) clients() map[int32]*condition.Clients {
	r := w.r
	nodes := slices.DeleteFunc(slices.Sorted(maps.Keys(r.cluster.nodes)), func(id int32) bool { return r.cluster.status(id) == nil })
	return r.c.applications.clients.get(fmt.Sprint(nodes), func() map[int32]*condition.Clients {
		all := map[int32]*condition.Clients{}
		for _, reply := range inspect.Clients.AskAll(context.WithoutCancel(r.ctx), r.node, nodes, struct{}{}) {
			all[reply.Node] = reply.Value
		}
		return all
	})
}

// applicationsTTL is how long the pages reuse what the nodes know of clients and groups. Every page counts the problems
// for its menu, and a coordinator visits all its groups for a survey.
const applicationsTTL = 5 * time.Second

type applicationsCache struct {
	clients recent[map[int32]*condition.Clients]
	groups  recent[inspect.Reply[condition.GroupSurvey]]
}

// recent keeps each result for applicationsTTL. Viewers who want the same one wait for a single call.
type recent[V any] struct {
	mu      sync.Mutex
	results map[string]recentResult[V]
}

type recentResult[V any] struct {
	at    time.Time
	value func() V
}

func (c *recent[V]) get(key string, ask func() V) V {
	c.mu.Lock()
	if c.results == nil {
		c.results = map[string]recentResult[V]{}
	}
	maps.DeleteFunc(c.results, func(_ string, r recentResult[V]) bool { return time.Since(r.at) >= applicationsTTL })
	result, isKnown := c.results[key]
	if !isKnown {
		result = recentResult[V]{time.Now(), sync.OnceValue(ask)}
		c.results[key] = result
	}
	c.mu.Unlock()
	return result.value()
}

package server

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/broker"
	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/broker/coordhost"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/server/authz"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/schemas"
)

// failingNode is a broker listener whose requests fail in one way. Its handlers succeed, apart from Broker.Forward.
type failingNode struct {
	t       *testing.T
	world   *sim.World
	node    *sim.Node
	cfg     *config.Node
	options Options
	channel channel.Options
	leader  int32 // the active controller
	refuses bool
}

// failure is one way in which the server or the channel fails the requests of some rows.
type failure struct {
	name    string
	affects func(r row, version int16) bool
	arrange func(*failingNode)
}

func isForwarded(r row, _ int16) bool { return forwardableAPIs()[r.key] }

// isDeniable leaves out the requests that Kafka too answers without an error, for a client without any permission.
func isDeniable(r row, version int16) bool {
	switch r.key {
	case protocol.KeyListGroups, protocol.KeyListTransactions, protocol.KeyDescribeCluster: // they list what the client may see
		return false
	case protocol.KeyDescribeLogDirs: // earlier versions have no field for the error
		return version >= 3
	case protocol.KeyCreateDelegationToken: // earlier versions can name no other owner
		return version >= 3
	}
	return !r.check.Waived()
}

var failures = []failure{
	{"a sick broker", func(row, int16) bool { return true }, func(n *failingNode) { n.refuses = true }},
	{"ACLs that are not loaded", func(r row, _ int16) bool { return r.check != authz.Public }, func(n *failingNode) {
		n.options.Authorizer = n.authorizer()
	}},
	{"a denial", isDeniable, func(n *failingNode) { n.options.Authorizer = n.denyingAuthorizer() }},
	{"no controller", isForwarded, func(n *failingNode) { n.leader = raft.NoNode }},
	{"a controller that is down", isForwarded, func(*failingNode) {}},
	{"a controller that never responds", isForwarded, func(n *failingNode) {
		serveAll(n.t, n.world.NewNode("c"), "c:9093", OnController, Options{}, func(*rpc.Context, protocol.Request, func(protocol.Response)) {})
	}},
	{"a controller that denies the envelope", isForwarded, func(n *failingNode) {
		serveAll(n.t, n.world.NewNode("c"), "c:9093", OnController, Options{Authorizer: n.denyingAuthorizer()}, succeed)
	}},
	{"a controller without the API", isForwarded, func(n *failingNode) {
		s := serveAll(n.t, n.world.NewNode("c"), "c:9093", OnController, Options{}, succeed)
		for key := range forwardableAPIs() {
			delete(s.listeners[0].table, key)
		}
	}},
	{"a local controller without the API", isForwarded, func(n *failingNode) {
		n.leader = 1
		n.channel.Local = func(*rpc.Context, protocol.Request, func(protocol.Response)) bool { return false }
	}},
	{"a local controller whose ACLs are not loaded", isForwarded, func(n *failingNode) {
		n.leader = 1
		authorizer := n.authorizer()
		local := WithAuthorization(func(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) bool {
			succeed(ctx, req, respond)
			return true
		})
		n.channel.Local = func(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) bool {
			ctx.Authorizer = authorizer
			return local(ctx, req, respond)
		}
	}},
}

// A response that lacks an error tells a client that its change has been made.
func TestNoAPIFailsWithSuccess(t *testing.T) {
	messages := requestSchemas(t)
	for _, f := range failures {
		n := newFailingNode(t, f)
		client := rpc.NewClient(n.world.NewNode("client"), "b:9092", "client")
		tried := 0
		for _, r := range apis {
			for version := r.min; version <= r.max; version++ {
				if r.kind != OnBroker || !f.affects(r, version) {
					continue
				}
				req := protocol.NewRequest(r.key)
				fill(messages[r.key].Root, reflect.ValueOf(req).Elem(), version)
				resp, err := n.ask(client, req, version)
				if !errors.Is(err, rpc.ErrDisconnected) && (err != nil || !hasError(resp, version)) {
					t.Errorf("%s, %s version %d: want an error code or a closed connection, got %+v, %v",
						f.name, protocol.Lookup(r.key).Name, version, resp, err)
				}
				tried++
			}
		}
		if tried == 0 {
			t.Errorf("%s affects no API", f.name)
		}
	}
}

func succeed(_ *rpc.Context, req protocol.Request, respond func(protocol.Response)) {
	respond(protocol.NewResponse(req.APIKey()))
}

func newFailingNode(t *testing.T, f failure) *failingNode {
	t.Helper()
	entries, _ := config.ParseProperties("server.properties", []byte("process.roles=broker\nnode.id=1\n"+
		"controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=c:9093\n"+
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n"))
	cfg, err := config.New(entries)
	if err != nil {
		t.Fatal(err)
	}
	w := sim.NewWorld(1, sim.Options{})
	n := &failingNode{t: t, world: w, node: w.NewNode("b"), cfg: cfg, leader: 2}
	n.channel = channel.Options{NodeID: 1, Timeout: time.Second, Address: func(int32) string { return "c:9093" }}
	f.arrange(n)
	toController := channel.New(n.node, "channel", n.channel)
	toController.HandleLeaderChange(raft.LeaderAndEpoch{LeaderID: n.leader, Epoch: 1})
	b := broker.New(broker.Deps{Env: n.node, Config: cfg, Controller: toController, Coordinators: new(coordhost.Host)})
	s := serveAll(t, n.node, "b:9092", OnBroker, n.options, func(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) {
		if forwardableAPIs()[req.APIKey()] && n.options.Authorizer == nil {
			b.Forward(ctx, req, respond)
		} else {
			succeed(ctx, req, respond)
		}
	})
	if n.refuses {
		s.Refuse(func(protocol.Request) bool { return true })
	}
	return n
}

func (n *failingNode) authorizer() *authz.Authorizer {
	a, err := authz.New(n.node, n.cfg)
	if err != nil {
		n.t.Fatal(err)
	}
	return a
}

func (n *failingNode) denyingAuthorizer() *authz.Authorizer {
	a := n.authorizer()
	a.OnMetadataUpdate(image.NewDelta(image.Empty), image.Empty, image.Manifest{})
	return a
}

func (n *failingNode) ask(client *rpc.Client, req protocol.Request, version int16) (resp protocol.Response, err error) {
	isDone := false
	n.world.Node("client").Do("ask", func() {
		client.Send(req, version, time.Minute, func(r protocol.Response, e error) {
			resp, err = r, e
			isDone = true
		})
	})
	n.world.RunUntil(2*time.Minute, func() bool { return isDone })
	return resp, err
}

func hasError(resp protocol.Response, version int16) bool {
	var counts errorCounts
	counts.addResponse(resp, version)
	return len(counts.failures) > 0
}

func requestSchemas(t *testing.T) map[int16]*schemas.Message {
	t.Helper()
	all, err := schemas.Load()
	if err != nil {
		t.Fatal(err)
	}
	byKey := map[int16]*schemas.Message{}
	for _, m := range all {
		if m.Kind == "request" {
			byKey[int16(m.ID)] = m
		}
	}
	return byKey
}

// fill gives each array of a request one element, so that there is something to fail.
func fill(s *schemas.Struct, v reflect.Value, version int16) {
	v.Addr().Interface().(interface{ SetDefaults() }).SetDefaults()
	for _, f := range s.Fields {
		if !f.Versions.Has(version) {
			continue
		}
		field := v.FieldByName(strings.ToUpper(f.Name[:1]) + f.Name[1:])
		if f.Array() {
			field.Set(reflect.MakeSlice(field.Type(), 1, 1))
			field = field.Index(0)
		}
		if field.Kind() == reflect.Pointer {
			field.Set(reflect.New(field.Type().Elem()))
			field = field.Elem()
		}
		switch {
		case f.Struct != nil:
			fill(f.Struct, field, version)
		case f.Elem() == "string":
			field.SetString("x")
		case f.Elem() == "uuid":
			field.Set(reflect.ValueOf(uuid.UUID{1}))
		case f.Name == "Acks", f.Name == "ResourceType":
			field.SetInt(2)
		}
	}
}

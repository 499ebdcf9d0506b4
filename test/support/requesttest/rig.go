package requesttest

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/memlog"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Call is a request in one version.
type Call struct {
	Version int16
	Request protocol.Request
}

// Name is the name of the request's API, and of its handler.
func (c Call) Name() string { return protocol.Lookup(c.Request.APIKey()).Name }

func (c Call) String() string {
	return fmt.Sprintf("%s v%d %s", c.Name(), c.Version, strings.Join(dumper{}.dump(c.Request), " "))
}

// Subject is a running coordinator with one partition.
type Subject struct {
	Service any // has the handlers
	State   any // the shard, and what the coordinator has changed outside it
	// Next makes up a request. It may look at the state, and should get some of the fields wrong.
	Next func(*rand.Rand) Call
}

// Rig is the surroundings of a Subject. It can stop a request wherever that waits: for the commit of its
// records, or for another part of the cluster.
type Rig struct {
	World *sim.World
	Node  *sim.Node
	Logs  memlog.Logs

	subject  Subject
	volatile []string
	isPaused bool
	held     []func()
}

// Later runs the effect of a call to another part of the cluster, and may hold it back.
func (r *Rig) Later(fn func()) {
	if r.isPaused {
		r.held = append(r.held, fn)
		return
	}
	r.Node.Do("call", fn)
}

// Settle runs all events that are ready. It takes so little time that no timestamp changes.
func (r *Rig) Settle() { r.World.RunFor(25 * time.Microsecond) }

func (r *Rig) log() *memlog.Log { return r.Logs.Partition(0) }

func (r *Rig) pause() {
	r.isPaused = true
	r.log().Hold()
}

func (r *Rig) isWaiting() bool {
	return len(r.held) > 0 || r.log().HighWatermark() < r.log().EndOffset()
}

// advance ends one wait of a paused rig, if there is any.
func (r *Rig) advance() {
	switch {
	case r.log().HighWatermark() < r.log().EndOffset():
		r.log().Commit()
		r.log().Hold()
	case len(r.held) > 0:
		r.Node.Do("call", r.held[0])
		r.held = r.held[1:]
	}
	r.Settle()
}

// finish ends all waits, and those that follow from them.
func (r *Rig) finish() {
	for r.isWaiting() {
		r.advance()
	}
}

// answer is what has come back for a call.
type answer struct {
	call      Call
	responses int
	refusal   int16
	fields    []string // as they were when the response was sent
}

// send passes a copy of the request to its handler.
func (r *Rig) send(c Call) *answer {
	req := protocol.NewRequest(c.Request.APIKey())
	encoded, err := c.Request.Encode(nil, c.Version)
	if err == nil {
		err = req.Decode(wire.NewDecoder(encoded), c.Version)
	}
	if err != nil {
		panic(fmt.Sprintf("requesttest: %v: %v", c, err))
	}
	a := &answer{call: c}
	handler := reflect.ValueOf(r.subject.Service).MethodByName(c.Name())
	respond := reflect.MakeFunc(handler.Type().In(2), func(args []reflect.Value) []reflect.Value {
		a.responses++
		a.refusal = refusalIn(args[0])
		a.fields = dumper{skipped: r.volatile}.dump(args[0].Interface())
		return nil
	})
	ctx := &rpc.Context{ClientID: "c", APIKey: req.APIKey(), APIVersion: c.Version, RemoteAddr: "127.0.0.1:5000"}
	handler.Call([]reflect.Value{reflect.ValueOf(ctx), reflect.ValueOf(req), respond})
	r.Settle()
	return a
}

// Pick returns one of the choices.
func Pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

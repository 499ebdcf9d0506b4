package server

import (
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// hungHandler blocks its connection's goroutine, as an append to a hung disk does.
type hungHandler struct {
	started, resume chan struct{}
	abandoned       chan bool
}

func (h *hungHandler) metadata(ctx *rpc.Context, _ *protocol.MetadataRequest, respond func(*protocol.MetadataResponse)) {
	close(h.started)
	<-h.resume
	h.abandoned <- ctx.IsAbandoned()
	respond(protocol.NewMetadataResponse())
}

func TestAHungHandlerDoesNotBlockItsLineage(t *testing.T) {
	t.Parallel()
	s, addr, _, _ := testServer(t, Options{})
	h := &hungHandler{started: make(chan struct{}), resume: make(chan struct{}), abandoned: make(chan bool, 1)}
	defer close(h.resume)
	s.mu.Lock() // orders the change before the connections, which the server accepts under this lock
	s.listeners[0].table[protocol.KeyMetadata].newCall = func() exchange { return newTyped((*hungHandler).metadata).newCall(h) }
	s.mu.Unlock()
	connect := func(generation int64) peer {
		req := protocol.NewApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "ottla", "1"
		req.SetLineage(protocol.Lineage{Client: uuid.UUID{1}, Generation: generation})
		p := dial(t, addr)
		p.send(reqFrame(req, 3, 1, "c"))
		p.read()
		return p
	}
	connect(0).send(reqFrame(protocol.NewMetadataRequest(), 9, 2, "c"))
	<-h.started
	connect(1)
	h.resume <- struct{}{}
	if !<-h.abandoned {
		t.Error("the handler of the superseded connection does not see that its request is abandoned")
	}
}

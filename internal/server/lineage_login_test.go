package server

import (
	"log/slog"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/security"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestALineageCountsOnlyAfterTheLogin(t *testing.T) {
	cfg, err := config.Load("server.properties", []byte(saslSettings))
	if err != nil {
		t.Fatal(err)
	}
	endpoints, err := security.Open(cfg, onlyAlice{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(endpoints.Close)
	_, addr, _, _ := testServer(t, Options{Security: endpoints})
	exchange := func(p peer, req protocol.Request, version int16) {
		p.send(reqFrame(req, version, 1, "c"))
		p.read()
	}
	connect := func(generation int64, password string) peer {
		req := protocol.NewApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "ottla", "1"
		req.SetLineage(protocol.Lineage{Client: uuid.UUID{1}, Generation: generation})
		p := dial(t, addr)
		exchange(p, req, 3)
		exchange(p, &protocol.SaslHandshakeRequest{Mechanism: "PLAIN"}, 1)
		exchange(p, &protocol.SaslAuthenticateRequest{AuthBytes: []byte("\x00alice\x00" + password)}, 1)
		return p
	}
	first := connect(0, "right")
	connect(1, "wrong").closed()
	exchange(first, protocol.NewApiVersionsRequest(), 0) // fails the test if the connection is closed
	connect(1, "right")
	first.closed()
}

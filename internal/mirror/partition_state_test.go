package mirror

import (
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
)

// sentRequests is a Controller that never responds.
type sentRequests []protocol.Request

func (s *sentRequests) Send(_ *rpc.Context, req protocol.Request, _ int16, _ func(protocol.Response, error)) {
	*s = append(*s, req)
}

func brokenPartition(o Options, log *strings.Builder, breakIt func(*partition)) *partition {
	o.Env = sim.NewWorld(1, sim.Options{}).NewNode("n")
	m := &mirror{s: New(o), name: "m", logger: slog.New(slog.NewTextHandler(log, nil))}
	p := &partition{m: m, name: source.Partition{Topic: "t", Index: 1}, topic: &topic{Topic: mirrorledger.Topic{Phase: mirrorledger.Copying}}}
	breakIt(p)
	return p
}

func TestViolationStopsOnlyItsPartition(t *testing.T) {
	for want, breakIt := range map[string]func(*partition){
		"before it left its fetcher":      func(p *partition) { p.isVerified = true },
		"its step and its audit disagree": func(p *partition) { p.step = auditing },
	} {
		var sent sentRequests
		var log strings.Builder
		p := brokenPartition(Options{Controller: &sent}, &log, breakIt)
		p.checkInvariants()
		p.checkInvariants()
		if state, cause := p.state(); state != mirrorapi.Stopped || !strings.Contains(cause, want) || p.wantsRecords() {
			t.Errorf("the partition is %s because of %q, want %q", state, cause, want)
		}
		if strings.Count(log.String(), "level=ERROR") != 1 || len(sent) != 1 {
			t.Fatalf("want one error and one write, got %d writes and:\n%s", len(sent), log.String())
		}
		var change mirrorledger.Change
		if err := json.Unmarshal(sent[0].(*protocol.MirrorRequest).Body, &change); err != nil {
			t.Fatal(err)
		}
		if stopped := change.Topics[0].After.Stopped; len(stopped) != 1 || !strings.Contains(stopped[1], want) {
			t.Errorf("the ledger gets %v", stopped)
		}
	}
}

func TestViolationPanicsInAStrictNode(t *testing.T) {
	defer func() {
		if text, _ := recover().(string); !strings.Contains(text, "mirror m, partition t-1") {
			t.Errorf("the panic is %q", text)
		}
	}()
	brokenPartition(Options{IsStrict: true}, new(strings.Builder), func(p *partition) { p.isVerified = true }).checkInvariants()
}

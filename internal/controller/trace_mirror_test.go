package controller

import (
	"encoding/json"

	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// cmdMirror sends the mirrorledger.Change in the input. Unless it is outdated, it rests on the stored state.
func (w *traceWorld) cmdMirror() {
	var change mirrorledger.Change
	if err := json.Unmarshal([]byte(w.d.Input), &change); err != nil {
		w.t.Fatalf("%s: %v", w.d.Pos, err)
	}
	stored := w.c.state.configs
	change.Before = stored.Stored(configs.Mirrors, mirrorledger.MirrorKey(change.Mirror))
	for i, t := range change.Topics {
		if !w.has("outdated") {
			change.Topics[i].Before = stored.Stored(configs.Mirrors, mirrorledger.TopicKey(t.Name))
		}
		if t.After != nil {
			t.After.ID = w.c.state.replication.TopicID(t.Name)
		}
	}
	w.c.Mirror(w.ctx(protocol.KeyMirror), mirrorapi.Request(protocol.MirrorWrite, change), func(r *protocol.MirrorResponse) {
		w.printf("-> %s %s", kerr.Name(r.ErrorCode), r.Body)
	})
}

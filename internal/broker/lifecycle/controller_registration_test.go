package lifecycle

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A clone of a controller replaces each of its registrations at once.
func TestAReplacedControllerRegistrationIsRepeatedSlowly(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{SchedulingDelay: time.Nanosecond})
	s := &script{w: w, n: w.NewNode("n1")}
	own, clone, img := uuid.UUID{1}, uuid.UUID{2}, image.Empty
	c := NewControllerRegistration(s.n, s, 1, own, nil)
	publishAfter := func(delay time.Duration, r metadata.Record) {
		s.n.AfterFunc(delay, func() {
			d := image.NewDelta(img)
			if err := d.Replay(r); err != nil {
				t.Error(err)
			}
			img = d.Apply(image.Provenance{})
			c.OnMetadataUpdate(d, img, image.Manifest{})
		})
	}
	s.answer = func(protocol.Request) (protocol.Response, error) {
		publishAfter(5*time.Millisecond, &metadata.RegisterControllerRecord{ControllerId: 1, IncarnationId: own})
		publishAfter(10*time.Millisecond, &metadata.RegisterControllerRecord{ControllerId: 1, IncarnationId: clone})
		return protocol.NewControllerRegistrationResponse(), nil
	}
	publishAfter(0, &metadata.FeatureLevelRecord{Name: "metadata.version", FeatureLevel: 21})
	if w.RunFor(12 * time.Second); len(s.lines) != 3 {
		t.Errorf("%d registrations in 12 s, want 3", len(s.lines))
	}
}

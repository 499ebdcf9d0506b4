package mirror_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
)

// The source gets three topics between two polls, and the controller refuses one of them.
func TestARefusedTopicHoldsUpNoOtherOfItsBatch(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.Must(r.Dst.CreateTopic("t.2", 1, 1))
	r.Must(r.do(protocol.MirrorPause))
	for i := range 3 {
		name := fmt.Sprint("t_", i+1)
		r.Must(r.Src.CreateTopic(name, 1, 1))
		r.Produce(r.Src, name, "a=1")
	}
	r.Must(r.do(protocol.MirrorResume))
	r.RunFor(10 * time.Second)
	r.awaitSame("t_1", "t_3")
	r.Expect(r.Dst.NewestImage().Topics.ByName("t_2") == nil, "t_2 was created beside t.2")
}

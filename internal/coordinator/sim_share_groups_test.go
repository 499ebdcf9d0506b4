package coordinator_test

import (
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestShareGroupSeeds has consumers accept, release and forget records. No record may be lost, none
// may come back once its acceptance was confirmed, and delivery counts must not go back.
func TestShareGroupSeeds(t *testing.T) {
	RunSeeds(t, []string{group.OffsetsTopic, share.StateTopic}, ShareWorkload, "redelivery", "failed acknowledgement")
}

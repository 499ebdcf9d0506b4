package checkpoint

import "testing"

// All entries above the middle one claim every offset, so a lookup that visits any of them goes wrong.
func TestLookupsOfAnOldEpochSkipTheLaterEpochs(t *testing.T) {
	const epochs = 1000
	var c LeaderEpochs
	for epoch := range int32(epochs) {
		c.Assign(epoch, 10*int64(epoch))
	}
	for i := epochs/2 + 1; i < epochs-1; i++ {
		c.entries[i].Start = 0
	}
	if got := c.At(35); got != 3 {
		t.Errorf("offset 35 has epoch %d", got)
	}
	if got := c.Between(35, 45); len(got) != 2 {
		t.Errorf("offsets 35 to 44 have %d epochs", len(got))
	}
}

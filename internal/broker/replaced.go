package broker

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/image"
)

// ErrReplaced is the fault of a broker whose id another process has taken over, for example a clone
// that registered while this broker was frozen for longer than its session.
var ErrReplaced = errors.New("another process is registered with this broker id")

// checkIncarnation fails if the image shows a later incarnation of this broker in service. Images
// name leaders by broker id, so acting on this one would give its partitions two leaders.
//
// A later incarnation that is still fenced leads nothing. It may stem from the delayed request of a
// dead process, so this broker just registers again.
func (l *lifecycle) checkIncarnation(img *image.Image) error {
	reg, epoch := img.Cluster.Broker(l.id), l.epoch.Load()
	if reg == nil || reg.Fenced || reg.IncarnationID == l.incarnation || epoch < 0 || reg.Epoch < l.firstEpoch.Load() {
		return nil
	}
	return fmt.Errorf("%w: incarnation %s has replaced %s as broker %d", ErrReplaced, reg.IncarnationID, l.incarnation, l.id)
}

package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Routed is the client for requests that go to a coordinator or a partition leader: it finds the
// broker, and retries when that changes.
func (a *Client) Routed() *kgo.Client { return a.kgo }

// Patiently repeats ask while it fails with a retriable error, until ctx ends. A request that can
// name several groups or transactional ids needs it: franz-go does not wait for their coordinators.
func Patiently(ctx context.Context, ask func() error) error {
	for {
		err := ask()
		if !kerr.IsRetriable(err) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(50 * time.Millisecond):
		}
	}
}

package admin

import (
	"github.com/twmb/franz-go/pkg/kgo"
)

// Routed is the client for requests that go to a coordinator or a partition leader: it finds the
// broker, and retries when that changes.
func (a *Client) Routed() *kgo.Client { return a.kgo }

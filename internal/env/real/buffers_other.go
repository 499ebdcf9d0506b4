//go:build !linux

package real

import (
	"net"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// On other systems than Linux, only the system's own limits bound the buffers that it sizes.
type socketBuffers struct{}

func largestSendBuffer() int { return 0 }

func (*socketBuffers) attach(net.Conn, env.ListenOptions, int) {}

func (*socketBuffers) sent(int64, time.Duration) {}

func (*socketBuffers) fit(env.Direction, int64) (bytes int64, limited bool) { return 0, false }

func (*socketBuffers) unread() int64 { return 0 }

func (*socketBuffers) limitReceive(int64) {}

package admin

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ottla-io/ottla/internal/cli/command"
)

func TestBytesBeforeTheFirstResponseAreNoLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := WithDialer(t.Context(), func(context.Context, string, string) (net.Conn, error) {
			tool, proxy := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, proxy) }()
			go func() { _, _ = proxy.Write([]byte{0}) }() // in place of a proxy's TLS handshake
			return tool, nil
		})
		a, err := New(&command.Streams{Err: io.Discard}, "frozen:1", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		began := time.Now()
		_, err = noTopics().RequestWith(ctx, a.At("frozen:1", ShortTime))
		if took := time.Since(began); CauseOf(err) != Silent || took > ShortTime+time.Second || a.Stretch(ShortTime) != ShortTime {
			t.Errorf("got %v after %v, and the next step gets %v", err, took, a.Stretch(ShortTime))
		}
	})
}

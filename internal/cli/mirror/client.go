package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// brokerWait is how long a broker may need to give up on a source or on another broker.
const brokerWait = 2 * time.Minute

// client sends requests of the Mirror API.
type client struct {
	*admin.Client
	broker string // the address that has got the last request; empty after a failure
}

// ask sends one request, and decodes its result.
func ask[Resp, Req any](ctx context.Context, c *client, op protocol.MirrorOp, body Req) (result Resp, err error) {
	if c.broker == "" {
		if _, err := c.BrokerIDs(ctx); err != nil { // replaces a kept address that no longer responds
			return result, err
		}
		if c.broker, err = c.Connect(ctx); err != nil {
			return result, err
		}
	}
	resp := new(protocol.MirrorResponse)
	err = c.SendPrivate(ctx, c.broker, admin.Private{
		Request: mirrorapi.Request(op, body), Response: resp, ServerWait: brokerWait, IsRead: op == protocol.MirrorDescribe || op == protocol.MirrorPlan,
		Name: "the mirror's request, which may need the source, other brokers or an active controller",
	})
	if err != nil {
		c.broker = ""
	}
	if e, ok := errors.AsType[*admin.NodeError](err); ok && e.Sent && e.Cause == admin.Closed {
		return result, fmt.Errorf("%s closed the connection: it has stopped, or it runs Apache Kafka or an Ottla without mirroring", e.Address)
	}
	return mirrorapi.Result[Resp](resp, err)
}

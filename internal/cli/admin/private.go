package admin

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// Private is a request of an API that only Ottla has, in version 0.
type Private struct {
	Request  protocol.Request
	Response protocol.Response // SendPrivate fills it in
	Name     string            // for messages
	IsRead   bool
	// ServerWait is how long the node may itself wait for others before it responds.
	ServerWait time.Duration
}

// SendPrivate makes one attempt at one address. Kafka closes the connection at such a request.
func (a *Client) SendPrivate(ctx context.Context, address string, p Private) error {
	body, err := p.Request.Encode(nil, 0)
	if err != nil {
		return err
	}
	req := &privateRequest{api: api{name: p.Name}, key: p.Request.APIKey(), body: body, response: p.Response, serverWait: p.ServerWait}
	if p.IsRead {
		req.effect = reads
	}
	_, err = a.Send(ctx, address, req)
	return err
}

// privateRequest carries a private API over a connection of franz-go, which sends only the APIs that a node
// advertises. It poses as Metadata, and corrects the header when it is encoded. The embedded request only supplies
// the other methods, for a header with tagged fields.
type privateRequest struct {
	kmsg.DescribeClusterRequest
	api
	key        int16
	body       []byte
	response   protocol.Response
	serverWait time.Duration
}

func (p *privateRequest) Key() int16 { return kmsg.Metadata.Int16() }

// AppendTo gets the frame up to the end of its header. The frame starts with its size, the API key and the version.
func (p *privateRequest) AppendTo(frame []byte) []byte {
	binary.BigEndian.PutUint16(frame[4:], uint16(p.key))
	binary.BigEndian.PutUint16(frame[6:], 0)
	return append(frame, p.body...)
}

func (p *privateRequest) ResponseKind() kmsg.Response { return &privateResponse{message: p.response} }

type privateResponse struct {
	kmsg.DescribeClusterResponse
	message protocol.Response
}

func (p *privateResponse) ReadFrom(body []byte) error {
	return p.message.Decode(wire.NewDecoder(body), 0)
}

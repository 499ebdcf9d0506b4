package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/condition"
)

// AskForReport asks one node for a part of its report. The report is empty if the node sends none, as Kafka does.
func AskForReport(ctx context.Context, node kmsg.Requestor, query condition.Query) (*condition.Report, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(condition.Tag, query.Encode())
	resp, err := req.RequestWith(ctx, node)
	if err != nil {
		return nil, err
	}
	var report condition.Report
	resp.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == condition.Tag {
			report, err = condition.DecodeReport(value)
		}
	})
	return &report, err
}

// TryConnect opens a TCP connection to an address, and closes it without sending a byte. It waits until ctx ends.
func TryConnect(ctx context.Context, address string) error {
	conn, err := socketDial(0)(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

package usage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/traffic"
)

var (
	errDown        = errors.New("it is down")
	errNotCounting = errors.New("it does not count them, because it runs Apache Kafka or an earlier Ottla")
	errDenied      = errors.New("they need Describe on the cluster")
)

// brokers are the registered brokers.
type brokers struct{ serving, down []int32 }

func (r *run) listBrokers(ctx context.Context) (b brokers, _ error) {
	cluster, err := r.DescribeCluster(ctx, admin.FencedIfKnown)
	if err != nil {
		return b, err
	}
	for _, broker := range cluster.Brokers {
		if broker.IsFenced {
			b.down = append(b.down, broker.NodeID)
		} else {
			b.serving = append(b.serving, broker.NodeID)
		}
	}
	return b, nil
}

// counted is the sum of what the brokers have counted.
type counted struct {
	*traffic.Report
	isKnown  bool    // at least one broker has reported
	youngest int32   // the broker whose start is Since
	missing  []int32 // the brokers without a report
}

// count asks all brokers a query.
func (r *run) count(ctx context.Context, b brokers, q traffic.Query) counted {
	results := admin.Singly(ctx, r.Nodes(), b.serving, func(n admin.Node, _ int32) (*traffic.Report, error) { return askBroker(ctx, n, q) })
	for _, id := range b.down {
		results.Set(id, nil, errDown)
	}
	r.leaveOut("the clients", results.Failures("broker"))
	c := counted{missing: []int32{}}
	var reports []*traffic.Report
	for _, id := range slices.Sorted(maps.Keys(results)) {
		report, err := results.Get(id)
		if err != nil {
			c.missing = append(c.missing, id)
			continue
		}
		if !c.isKnown || report.Since.After(results[c.youngest].Value.Since) {
			c.youngest = id
		}
		c.isKnown = true
		reports = append(reports, report)
	}
	c.Report = traffic.Merge(reports)
	return c
}

func askBroker(ctx context.Context, n admin.Node, q traffic.Query) (*traffic.Report, error) {
	encoded, _ := json.Marshal(q) // it has only strings
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(traffic.Tag, encoded)
	resp, err := req.RequestWith(ctx, n)
	if err != nil {
		return nil, err
	}
	report := new(traffic.Report)
	err = errNotCounting
	resp.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == traffic.Tag {
			err = json.Unmarshal(value, report)
		}
	})
	if report.Denied {
		return nil, errDenied
	}
	report.Rebase(time.Now())
	return report, err
}

// since says from when on, and where, all requests are known. dropped is the last request that a full table has lost.
func (c counted) since(dropped time.Time) string {
	text := fmt.Sprintf("since %s, when broker %d started", timeText(c.Since), c.youngest)
	if dropped.After(c.Since) {
		text = fmt.Sprintf("since %s, before which a full table has dropped clients", timeText(dropped))
	}
	return text + c.exceptions()
}

func (c counted) exceptions() string {
	if len(c.missing) == 0 {
		return ""
	}
	return ", not counting broker " + admin.JoinIDs(c.missing)
}

// coverageJSON says how far a result about clients can be trusted.
type coverageJSON struct {
	CountedSince   *time.Time `json:"countedSince"`
	MissingBrokers []int32    `json:"missingBrokers"`
}

func (c counted) coverage() coverageJSON {
	since := slices.MaxFunc([]time.Time{c.Since, c.DroppedWrite, c.DroppedRead}, time.Time.Compare)
	return coverageJSON{knownTime(since), c.missing}
}

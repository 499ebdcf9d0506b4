package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/test/console/shop"
)

type labResult struct {
	Node, ID, Hits int
	State, Error   string
}

func (v visitor) callLab(status int, fields string) (result labResult) {
	v.t.Helper()
	form, err := url.ParseQuery(fields)
	shop.Check(v.t, err)
	shop.Check(v.t, json.Unmarshal([]byte(v.expect(status, "/lab.json", form).body), &result))
	return result
}

func (v visitor) wantFromLab(fields string, want labResult) {
	v.t.Helper()
	if got := v.callLab(http.StatusOK, fields); got != want {
		v.t.Errorf("%s: %+v, want %+v", fields, got, want)
	}
}

func TestLabAPI(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2, Controllers: 1})
	v := openConsole(t, c, "127.0.0.1:0")
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Nodes[0].Addr), kgo.DefaultProduceTopic("orders"))
	shop.Check(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 2, nil, "orders")
	shop.Check(t, err)
	produce := func() error { return client.ProduceSync(t.Context(), kgo.StringRecord("coffee")).FirstErr() }
	shop.Check(t, produce())

	v.wantFromLab("action=inject&api=Produce&topic=orders&error=INVALID_RECORD", labResult{ID: 1})
	if err := produce(); !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("Produce with a fault: %v", err)
	}
	v.await("/lab", "Fails with INVALID_RECORD")
	v.wantFromLab("action=status&id=1", labResult{ID: 1, Hits: 1})
	v.wantFromLab("action=remove&id=1", labResult{ID: 1, Hits: 1})
	shop.Check(t, produce())

	v.wantFromLab("action=status&node=controller", labResult{Node: 101, State: "running"})
	killed := v.callLab(http.StatusOK, "action=kill&leaderOf=orders").Node
	v.wantFromLab("action=status&leaderOf=orders&partition=0", labResult{Node: 3 - killed, State: "running"})
	v.wantFromLab(fmt.Sprint("action=start&node=", killed), labResult{Node: killed, State: "running"})
}

func TestLabAPIRefusesMistakes(t *testing.T) {
	t.Parallel()
	v := openConsole(t, startCluster(t, cluster.Options{Brokers: 1}), "127.0.0.1:0")
	for status, cases := range map[int]map[string]string{
		http.StatusBadRequest: {
			`{"action":"kill"}`:                          "URL-encoded form",
			"action=kill":                                "node is missing",
			"action=undo":                                `no action "undo"; use reset`,
			"action=kill&node=1&node=2":                  "given twice",
			"action=kill&node=1&leaderOf=orders":         "node does not apply",
			"action=inject&api=Fetch&delayMs=1&topik=a":  "topik does not apply",
			"action=inject&api=Fetch&delayMs=1s":         "delayMs must be a number",
			"action=inject&api=Fetch&loseResponse=maybe": "true or false",
			"action=inject&api=Metadata&delayMs=1":       "is not supported",
		},
		http.StatusConflict: {
			"action=kil&node=1":           "use kill, freeze",
			"action=status&node=7":        "no node 7",
			"action=kill&leaderOf=orders": `topic "orders"`,
			"action=remove&id=1":          "no fault 1",
		},
	} {
		for fields, want := range cases {
			if got := v.callLab(status, fields).Error; !strings.Contains(got, want) {
				t.Errorf("%s: %q, want %q", fields, got, want)
			}
		}
	}
	v.wantFromLab("action=status&node=1", labResult{Node: 1, State: "running"})
}

package kubernetes

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/cli/setup"
	"github.com/ottla-io/ottla/internal/security/certs"
)

// statuses are those of pods, as the API gives them.
var statuses = map[string]string{
	"ready":    `{"conditions": [{"type": "Ready", "status": "True"}], "containerStatuses": [{"name": "ottla", "started": true, "state": {"running": {}}}]}`,
	"waiting":  `{"conditions": [{"type": "Ready", "status": "False"}], "containerStatuses": [{"name": "ottla", "started": true, "state": {"running": {}}}]}`,
	"hostless": `{"conditions": [{"type": "PodScheduled", "status": "False", "message": "0/3 nodes are available"}]}`,
	"crashing": `{"containerStatuses": [{"name": "proxy", "started": true, "state": {"running": {}}}, {"name": "ottla",
		"state": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off"}},
		"lastState": {"terminated": {"exitCode": 1, "reason": "Error", "message": "num.io.threads is no number\n"}}}]}`,
	"imageless": `{"initContainerStatuses": [{"name": "configure", "state": {"waiting": {"reason": "ErrImagePull", "message": "not found"}}}]}`,
}

// podsOf takes words such as old:ready and new:crashing, and "gone" and "stopping".
func podsOf(t *testing.T, words string) (pods []pod) {
	t.Helper()
	for id, word := range strings.Fields(words) {
		p := pod{id: id}
		revision, status, _ := strings.Cut(word, ":")
		text := fmt.Sprintf(`{"metadata": {"uid": "u", "labels": {"controller-revision-hash": %q}}, "status": %s}`, revision, statuses[status])
		switch word {
		case "gone":
			text = "{}"
		case "stopping":
			text = `{"metadata": {"uid": "u", "deletionTimestamp": "2027-01-01T00:00:00Z"}, "status": ` + statuses["ready"] + "}"
		}
		if err := json.Unmarshal([]byte(text), &p); err != nil {
			t.Fatal(err)
		}
		p.Metadata.Name = shop.pod(id)
		pods = append(pods, p)
	}
	return pods
}

func TestWhichBrokenPodsAreReplaced(t *testing.T) {
	for words, want := range map[string]string{
		"old:ready old:ready old:ready":          "[]",
		"old:ready old:crashing old:ready":       "[1]",
		"old:crashing old:crashing old:crashing": "[2 1 0]",
		"old:crashing old:crashing new:waiting":  "[1 0]", // the cured pod waits for a quorum
		"old:ready old:crashing old:waiting":     "[1 2]", // pods 0 and 2 are the quorum
		"old:ready old:hostless old:waiting":     "[1 2]",
		"old:ready old:waiting new:crashing":     "blocked by 2",
		"old:hostless new:imageless old:ready":   "blocked by 1",
		"old:crashing stopping old:ready":        "blocked by 1",
		"old:crashing old:ready gone":            "blocked by 2",
	} {
		broken, blocker := brokenOutdated(podsOf(t, words), "new")
		ids := []int{}
		for _, p := range broken {
			ids = append(ids, p.id)
		}
		got := fmt.Sprint(ids)
		if blocker != nil && len(ids) == 0 {
			got = fmt.Sprint("blocked by ", blocker.id)
		}
		if got != want {
			t.Errorf("%s: %s, want %s", words, got, want)
		}
	}
}

func TestAWaitNamesThePodThatDoesNotRun(t *testing.T) {
	for words, want := range map[string]string{
		"new:waiting new:crashing":  "ottla-1: it has exited with 1 (Error). If a new value is the cause, correct it, or run helm rollback. Its log ends with:\nnum.io.threads",
		"new:waiting new:hostless":  "ottla-1: it has no host: 0/3 nodes",
		"new:imageless new:waiting": "ottla-0: ErrImagePull: not found",
		"new:ready stopping":        "ottla-1: it is stopping",
		"new:ready gone":            "ottla-1: it does not exist yet",
	} {
		if err := awaitReady(t.Context(), podsOf(t, words)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", words, err, want)
		}
	}
	if err := awaitReady(t.Context(), podsOf(t, "old:ready new:ready")); err != nil {
		t.Error(err)
	}
}

func TestOnlyTheReleasesOwnBrokersAreRemoved(t *testing.T) {
	const table = `ID         HOST                    PORT       RACK   STATE      ENDPOINT_TYPE
2          ottla-2.ottla.shop.svc  9092       null   unfenced   broker
10         ottla-10.ottla.shop.svc 9092       null   fenced     broker
3          ottla-3.ottla.shop.svc  9092       null   unfenced   broker
4          kafka-4                 9092       null   unfenced   broker
`
	if got := shop.brokersFrom(3, table); !slices.Equal(got, []int{3, 10}) {
		t.Error(got)
	}
}

func TestOnlyTheRemovalOfAStayingBrokerIsCancelled(t *testing.T) {
	for flags, want := range map[string]bool{
		" --remove-brokers 3": true, " --remove-brokers 3,4": true, " --remove-brokers 4,13": false,
		"": false, " --topic a --replication-factor 3": false,
	} {
		plan := "A rebalance is running, or was killed. To resume it: ottla rebalance" + flags + " --execute\n"
		if got := isBeingEmptied(3, plan); got != want {
			t.Errorf("%q: %t", flags, got)
		}
	}
}

func TestWhenTheCertificateIsDue(t *testing.T) {
	now := time.Now()
	hosts := []string{"*.ottla.shop.svc", "Kafka.example", "192.0.2.1", "2001:db8::1"}
	authority, err := setup.NewAuthority("id", now)
	if err != nil {
		t.Fatal(err)
	}
	keyStore, err := setup.IssueNodeKey(authority, now, hosts)
	if err != nil {
		t.Fatal(err)
	}
	c, err := certs.IssuedBy(keyStore, authority.PEM)
	if err != nil {
		t.Fatal(err)
	}
	if isDue(c, hosts, now.AddDate(0, 5, 0)) || isDue(c, hosts[:1], now) {
		t.Error("a sound certificate is due")
	}
	if !isDue(c, hosts, now.AddDate(0, 7, 0)) || !isDue(c, append(hosts, "192.0.2.2"), now) {
		t.Error("an old certificate, or one that lacks an address, is not due")
	}
}

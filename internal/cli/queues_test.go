package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestExplainAndHealthUseTheWordsOfQueues(t *testing.T) {
	t.Parallel()
	q := newQueues(t)
	q.add("jobs", 0, "1", "2", "3", "4", "5")
	requireResult(t, "share-groups --reset-offsets --group workers --topic jobs --to-earliest --execute"+q.asShop, 0, "")
	awaitResult(t, "explain group workers"+q.asShop, 0, `Total depth: 5.\n  jobs-0: depth 5. It has no worker.\nQueue: it has 0 workers and a depth of 5 jobs, of which workers hold 0.\n\z`)

	plan := settingsFile(t, `{"version":1,"partitions":[{"topic":"jobs","partition":0,"offset":3}]}`)
	requireResult(t, "delete-records --offset-json-file "+plan+q.asAdmin, 0, "")
	const lost = `\AHealthy[^\n]*a queue has lost jobs.*NOTE: Queue "workers" has lost jobs.*up to 3 unfinished jobs from jobs-0`
	awaitResult(t, "health"+q.asAdmin, 0, lost)
	awaitResult(t, "share-groups --describe --group workers"+q.asShop, 0, `jobs +0 +0 +2 *\n`)

	worker := newClient(t, q.Cluster, loggedInAs("shop", "pw"), kgo.ClientID("mailer"), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	needs(t, worker.PollFetches(t.Context()).Err())
	awaitResult(t, "explain group workers"+q.asShop, 0, `jobs-0: depth 2. It has 1 worker.*of client "mailer" at 127.0.0.1 has held 2 jobs at offsets 3 to 4 of jobs-0 for`)
	awaitResult(t, "health"+q.asAdmin, 0, lost) // although the start offset has moved on
}

//go:build interop

package manual

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
)

const (
	asTeam        = "export OTTLA_COMMAND_CONFIG=$PWD/shop.properties\n"
	workerHeading = "Write a worker"
	droppedJobs   = "Send dropped jobs again"
	queueIsEmpty  = "ottla explain group shop.mailers | grep -x 'Total depth: 0.'"
)

// queueCluster has the queue of the page, and the logins of its workers.
type queueCluster struct {
	*network
	java, python string // the commands of the workers
}

func newQueueCluster(t *testing.T) queueCluster {
	n := newDevelopersCluster(t)
	n.admin("ottla users add shop --file shop.properties; ottla users add shop-py --prefix shop. --client librdkafka --file shop.conf")
	n.eventually("ottla topics --command-config shop.properties --create --if-not-exists --topic shop.other")
	n.admin(asTeam + n.block("Create the queue", 0))
	return queueCluster{
		n, fmt.Sprintf(`java -Xmx200m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "%s/*:." Worker`, servertest.Libs(t)),
		fmt.Sprintf("env PYTHONPATH=%q python3 worker.py", os.Getenv("PYTHONPATH")),
	}
}

// writeWorkers saves the page's workers, with some pairs of old and new text.
func (q queueCluster) writeWorkers(changes ...string) {
	edit := strings.NewReplacer(changes...)
	q.admin("cat >Worker.java <<'END'\n" + edit.Replace(q.block(workerHeading, 0)) + "END\ncat >worker.py <<'END'\n" + edit.Replace(q.block(workerHeading, 1)) + "END\n" +
		fmt.Sprintf(`javac -proc:none -cp "%s/*" Worker.java`, servertest.Libs(q.t)))
}

// run starts a script, and returns a function that kills it.
func (q queueCluster) run(script string) (kill func()) {
	cmd := q.command(q.t.Context(), script)
	check(q.t, cmd.Start())
	kill = func() {
		if cmd.ProcessState == nil {
			_ = cmd.Cancel() // it may have ended
			_ = cmd.Wait()
		}
	}
	q.t.Cleanup(kill)
	return kill
}

func TestPageOnQueues(t *testing.T) {
	t.Parallel()
	q := newQueueCluster(t)
	q.writeWorkers()
	const awaitLetters = asTeam + "[ $(ottla share-groups --dropped --group shop.mailers | wc -l) = %d ]"
	kill := q.run(q.java)
	q.eventually(fmt.Sprintf(awaitLetters, 3))
	q.compare(droppedJobs, 0, q.admin(asTeam+q.block(droppedJobs, 0)), numbers, "anna|ben|cleo")
	q.admin(asTeam + q.block(droppedJobs, 1))
	q.eventually(`[ "$(sort outbox/sent | xargs)" = "anna ben cleo" ] && ` + queueIsEmpty)
	q.compare("Watch the queue", 0, q.admin(asTeam+q.block("Watch the queue", 0)), `broker \d`)
	metric, _, _ := strings.Cut(strings.TrimPrefix(q.block("Scale the workers", 0), "sum("), "}")
	q.eventually("for i in 1 2 3; do ssh kafka-$i curl -s 127.0.0.1:9095/metrics; done | grep -cF '" + metric + "' | grep -x 3")
	kill()

	q.admin(asTeam + "rm -r outbox; printf '%s\\n' dora emil | ottla console-producer --topic shop.mail")
	q.run(q.python)
	q.eventually(fmt.Sprintf(awaitLetters, 5))
	q.admin(asTeam + q.block(droppedJobs, 0) + q.block(droppedJobs, 1))
	q.eventually(`[ "$(sort outbox/sent | xargs)" = "dora emil" ]`)
	q.requireUsed(guide("queue"))
}

// TestAQueueLosesNoJob gives 100,000 jobs to workers that fail, close and are killed, through an outage of their database, a
// rolling restart and a power cut. It reads and sends the dropped jobs with the team's own login.
func TestAQueueLosesNoJob(t *testing.T) {
	t.Parallel()
	q := newQueueCluster(t)
	q.writeWorkers(
		"Files.writeString(", "if (Math.random() < 0.0001) return; if (Math.random() < 0.02) throw new Exception(); Files.writeString(",
		`with open("outbox/sent"`, `with open("outbox/sent" if __import__("random").random() > 0.02 else "/"`,
		`"max.poll.records", "10"`, `"max.poll.records", "100"`, `"max.poll.records": 10`, `"max.poll.records": 100`)
	q.admin("mkdir outbox; touch outbox/sent; { seq 100000; printf '%s\\n' anna ben cleo; } | sort >jobs; echo 0 >added")
	var kills []func()
	for _, worker := range []string{"timeout -s KILL 40 " + q.java, "timeout -s KILL 13 " + q.python, "timeout -k 10 -s INT 7 " + q.python} {
		kills = append(kills, q.run("while :; do "+worker+" || sleep 0.5; done >>workers.log 2>&1"))
	}
	// Each fault begins while jobs arrive, and they go on until it has ended.
	q.run(asTeam + `for i in $(seq 0 199); do
		until [ $i -lt $(cat allowed) ]; do sleep 0.1; done
		until seq $((i * 500 + 1)) $((i * 500 + 500)) | timeout 20 ottla console-producer --topic shop.mail; do sleep 0.2; done
		echo $((i + 1)) >added.new; mv added.new added; sleep 0.4
	done >producer.log 2>&1`)
	allow := func(chunks int) { q.admin(fmt.Sprintf("echo %d >allowed.new; mv allowed.new allowed", chunks)) }
	awaitChunks := func(chunks int) { q.eventually(fmt.Sprintf("[ $(cat added) -ge %d ]", chunks)) }

	allow(90)
	q.eventually("[ $(wc -l <outbox/sent) -ge 3000 ]")
	q.admin("mv outbox down; sleep 60; mv down outbox")
	awaitChunks(90)
	allow(140)
	for i, host := range threeHosts {
		q.admin(fmt.Sprintf("ottla cluster safe-to-stop --id %d --wait", i+1))
		q.admin(strings.ReplaceAll(q.block("Restart a node", 1), "kafka-2", host))
	}
	awaitChunks(140)
	allow(200)
	q.admin("mv outbox down") // so that letters are being written
	awaitChunks(145)
	q.cutPower(threeHosts...)
	for _, host := range threeHosts {
		q.boot(host)
	}
	q.admin(q.installTogether(threeHosts...) + "mv down outbox; ottla health --wait 80s")
	awaitChunks(170)
	awaitChunks(200)
	q.awaitEmptyQueue()
	for _, kill := range kills {
		kill()
	}

	q.admin(asTeam+`ottla share-groups --dropped --group shop.mailers --position-file position >dropped.jsonl
		echo "$(wc -l <dropped.jsonl) dropped, $(jq -c '[.partition, .offset]' dropped.jsonl | sort | uniq -d | wc -l) twice," \
			"$({ cat outbox/sent; jq -r .value dropped.jsonl; } | sort -u | comm -23 jobs - | wc -l) lost"`, `[1-9]\d+ dropped, 0 twice, 0 lost`)
	q.writeWorkers()
	q.run(q.java)
	q.run(q.python)
	q.admin(asTeam + "ottla console-producer --topic shop.mail --json <dropped.jsonl")
	q.awaitEmptyQueue()
	q.admin(asTeam+`echo "$(sort -u outbox/sent | comm -23 jobs - | wc -l) not done, $(sort outbox/sent | uniq -d | wc -l) done again," \
		"$(ottla share-groups --dropped --group shop.mailers --position-file position | wc -l) newly dropped"`, `\b0 not done, \d+ done again, 0 newly dropped`)
}

// awaitEmptyQueue has more patience than one command, because the last attempts are delivered one by one.
func (q queueCluster) awaitEmptyQueue() {
	q.t.Helper()
	poll.Until(q.t, 10*time.Minute, "the queue is empty", func() bool {
		_, err := q.try("for i in $(seq 20); do " + queueIsEmpty + " && exit; sleep 1; done; ottla explain group shop.mailers; exit 1")
		return err == nil
	})
}

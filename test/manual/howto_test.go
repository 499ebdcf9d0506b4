package manual

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/test/support/thorough"
)

const (
	docs     = "../../docs/"
	securing = "Secure the listeners"
	byHand   = "Manage the voters by hand"
	ready    = "ottla ready server.properties --wait 80s"
	// startInSync is what guide/restart.md asks of a node without systemd.
	startInSync = "ottla server server.properties\nottla ready server.properties --in-sync --wait 60m"
	machines    = 7
)

// walkthrough follows the how-to pages on a site.
type walkthrough struct {
	*site
	*codeBlocks
	// manual makes the controllers voters as the reference says, without controller.quorum.auto.join.enable.
	manual bool
}

// howToPages are for a cluster with its own files.
var howToPages = []string{
	"guide/own-files.md", "guide/lost-quorum.md", "guide/upgrade.md",
	"guide/migrate-in-place.md", "guide/replace-kafka.md", "guide/go-back-to-kafka.md", "guide/finish-a-migration.md",
	"rare-operations.md", "migration.md", "runbooks.md",
}

// TestHowToPages takes one cluster through every code block of the how-to pages. A record that is
// written at the start must survive each procedure. The plaintext cluster manages its voters by hand.
func TestHowToPages(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	t.Run("plaintext", func(t *testing.T) { walk(t, false) })
	t.Run("secured", func(t *testing.T) { walk(t, true) })
}

func walk(t *testing.T, secured bool) {
	t.Helper()
	t.Parallel()
	w := newWalkthrough(t, secured)
	w.manual = !secured
	for _, procedure := range []func(){w.setUp, w.restart, w.finishMigration, w.replaceNode, w.addBroker, w.recoverQuorum, w.removeBroker} {
		procedure()
		w.await(1, w.block("Check replication", 0), `^$`)
		w.await(1, "ottla metadata-quorum --bootstrap-server kafka-1:9092 describe --status", `CurrentVoters:(.*"id"){3}`)
		w.await(1, "ottla console-consumer --bootstrap-server kafka-1:9092 --topic orders --partition 0 --offset 0 --max-messages 1", "first-order")
		if secured {
			w.checkLogin()
		}
	}
	w.run(1, "ottla health")
	// This remedy and those of the runbooks must do no harm to a healthy cluster.
	w.run(1, strings.ReplaceAll(w.block("If a broker is lost for good", 0), "payments", "orders"))
	for i := range 2 {
		w.run(1, w.block("Procedures", i))
	}
	w.readSavedRecords()
	otherWalk := securing
	if secured {
		otherWalk = byHand
	}
	w.requireUsed(howToPages, otherWalk, dedicating, movingLog, "Create certificates") // the last three have their own tests
}

// readSavedRecords follows the runbooks with copies of a segment, named like the files that a broker sets aside.
func (w *walkthrough) readSavedRecords() {
	const aside = "/var/lib/ottla/orders-0/00000000000000005200.log.1799136000000.aside"
	const truncated = "/var/lib/ottla/truncated.orders-0.0-stray"
	w.run(1, "mkdir "+truncated+"\ncat /var/lib/ottla/orders-0/*.log | tee "+aside+" >"+truncated+"/00000000000000000000.log")
	for i := range 2 {
		w.await(1, strings.TrimSpace(w.block("Disks and logs", i)), "payload: first-order")
	}
	w.run(1, strings.Replace(w.block("Procedures", 2), "FILE", aside, 1))
	w.await(1, "ottla console-consumer --topic orders --partition 0 --offset 0 --timeout-ms 3000", "(?s)first-order.*first-order")
}

func newWalkthrough(t *testing.T, secured bool) *walkthrough {
	w := &walkthrough{site: newSite(t, machines), codeBlocks: readManual(t)}
	if w.secured = secured; secured {
		w.issueCertificates()
	}
	return w
}

// properties is the documented file for machine id, with a shorter session to save time.
func (w *walkthrough) properties(id int) string {
	own := strings.NewReplacer("node.id=1", fmt.Sprint("node.id=", id), "://kafka-1", fmt.Sprint("://kafka-", id))
	text := own.Replace(w.block("Configure", 0))
	if w.manual {
		text = strings.Replace(text, "controller.quorum.auto.join.enable=true\n", "", 1)
	}
	return text + "broker.session.timeout.ms=3000\nbroker.heartbeat.interval.ms=200\n"
}

func (w *walkthrough) issueCertificates() {
	expiry := time.Now().AddDate(1, 0, 0)
	ca, err := certs.NewAuthority(expiry)
	check(w.t, err)
	for id := 1; id <= machines; id++ {
		keyStore, err := ca.Issue(fmt.Sprint("kafka-", id), expiry, "127.0.0.1")
		check(w.t, err)
		check(w.t, os.WriteFile(w.path(id, "node.pem"), keyStore, 0o600))
		check(w.t, os.WriteFile(w.path(id, "ca.pem"), ca.PEM, 0o600))
	}
}

// install writes the settings of machine id, with the documented changes if the site is secured.
func (w *walkthrough) install(id int, properties string) {
	if !w.secured {
		w.configure(id, properties)
		return
	}
	properties = regexp.MustCompile(`PLAINTEXT(://.*):9092.*`).ReplaceAllString(properties, "${0},CLIENTS${1}:9094")
	w.configure(id, strings.ReplaceAll(properties, "PLAINTEXT://", "SSL://")+w.block(securing, 0))
	w.run(id, w.block(securing, 1))
}

func (w *walkthrough) setUp() {
	start := w.block("Format and start", 0)
	if w.manual {
		start = regexp.MustCompile(`ottla storage.*\n`).ReplaceAllLiteralString(start, w.block(byHand, 0))
	}
	for id := 1; id <= 3; id++ {
		w.install(id, w.properties(id))
		w.run(id, start)
	}
	for id := 1; id <= 3; id++ {
		w.run(id, ready)
	}
	w.awaitVoters(1, 2, 3)
	w.run(1, w.block("Check the cluster", 0))
	if w.secured { // with this version's tool, also on the nodes of an earlier one
		w.run(1, "(exec -a ottla "+w.current+" users add shop --prefix orders --file shop.properties --bootstrap-server kafka-1:9092)")
	}
}

// awaitVoters waits until the directories of these machines are voters.
func (w *walkthrough) awaitVoters(ids ...int) {
	for _, id := range ids {
		w.await(1, "ottla metadata-quorum --bootstrap-server kafka-1:9092 describe --status", "CurrentVoters:.*"+w.directoryID(id))
	}
}

func (w *walkthrough) directoryID(id int) string {
	return regexp.MustCompile(`directory\.id=(\S+)`).FindStringSubmatch(w.file(id, "data/meta.properties"))[1]
}

// checkLogin lists the topics as the application.
func (w *walkthrough) checkLogin() {
	w.await(1, "ottla topics --bootstrap-server kafka-1:9094 --command-config shop.properties --list", "^orders\n$")
}

func (w *walkthrough) restart() {
	w.await(2, w.block("Check each node", 0), "Nothing blocks")
	for _, start := range []string{startInSync, w.block("Replace each node", 0)} {
		w.run(1, w.block("Restart a node", 0))
		w.signal(syscall.SIGTERM, 2)
		w.run(2, start)
		w.run(2, ready)
	}
	w.upgrade(2)
	w.block("Upgrade", 1) // a sample of the output, and no command
}

func (w *walkthrough) finishMigration() {
	w.run(1, "ottla configs --bootstrap-server kafka-1:9092 --broker 1 --alter --add-config ssl.client.auth=none")
	w.run(1, w.block("Stored settings that are not applied", 0))
	w.run(1, w.block("Go back", 0))
	w.run(1, w.block("Upgrade the features", 0))
	w.run(1, w.block("Upgrade the features", 1))
	// These need a controller of Kafka 3.9 and a static quorum, which test/interop/zookeeper has.
	w.block("Retired controllers", 0)
	w.block("Retired controllers", 1)
	w.block("Make the quorum dynamic", 0)
}

func (w *walkthrough) replaceNode() {
	w.lose(3)
	if w.manual {
		w.run(1, w.block("Remove a controller", 1))
	}
	w.rebuild(3)
}

func (w *walkthrough) rebuild(id int) {
	if w.manual {
		w.run(id, w.block(byHand, 1))
	} else {
		w.run(id, w.block("With your own files", 0))
	}
	w.awaitVoters(id)
}

// controllerParts matches what the file of a broker lacks, compared with that of a combined node.
var controllerParts = regexp.MustCompile(`,CONTROLLER://[^,\n]*|,controller`)

func (w *walkthrough) startBroker() {
	w.install(4, controllerParts.ReplaceAllString(w.properties(4), ""))
	w.run(4, w.block("Format and start", 0))
	w.run(4, ready)
}

func (w *walkthrough) addBroker() {
	w.startBroker()
	w.run(1, w.block("Fill the broker", 1))
	for _, factor := range []string{"factor 4", "factor 3"} {
		w.expect(1, strings.ReplaceAll(w.block("Change a replication factor", 0), "factor 4", factor), "Done|nothing to move")
	}
	w.move("[1, 2, 4]")
}

func (w *walkthrough) move(replicas string) {
	w.run(1, strings.ReplaceAll(w.block("Move a partition", 0), "[1, 2, 4]", replicas))
	w.await(1, w.block("Move a partition", 1), "orders-0 is completed")
}

func (w *walkthrough) recoverQuorum() {
	const heading = "Recover a lost quorum"
	// Only one replica of this topic survives, and it is not the leader.
	const payments = " --bootstrap-server kafka-1:9092 --topic payments"
	w.run(1, "ottla topics --create --if-not-exists --replica-assignment 2:3:1"+payments)
	w.run(1, "echo first-payment | ottla console-producer"+payments)
	w.await(1, w.block("Check replication", 0), `^$`)
	w.lose(2, 3)
	w.signal(syscall.SIGTERM, 1, 4)
	w.compare(heading, 0, w.expect(1, w.block(heading, 0), "without --execute"), `node \d|offset \d+`)
	w.run(1, w.block(heading, 1))
	w.start(4)
	w.await(1, w.block(heading, 2), `^ID.*\n([14] .*\n){2}$`)
	w.run(1, w.block(heading, 3))
	w.await(1, w.block(heading, 4), `^$`)
	w.rebuild(2)
	w.rebuild(3)
	w.await(1, "ottla console-consumer --partition 0 --offset 0 --max-messages 1"+payments, "first-payment")
}

func (w *walkthrough) removeBroker() {
	w.expect(1, w.block("Remove a broker", 0), "Broker 4 holds no replicas, and stays cordoned")
	w.signal(syscall.SIGTERM, 4)
	unregister, _, _ := strings.Cut(w.block("Remove a broker", 1), "ottla init")
	w.run(1, unregister)
}

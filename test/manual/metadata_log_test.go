package manual

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/test/support/thorough"
)

const movingLog = "Move the metadata log"

// TestMoveTheMetadataLog moves the logs of three voters, one after the other. Each must stay a voter, and keep a
// partition of which it has the only replica.
func TestMoveTheMetadataLog(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	w := newWalkthrough(t, false)
	w.setUp()
	for id := 1; id <= 3; id++ {
		topic := fmt.Sprint(" --topic solo-", id)
		w.run(1, fmt.Sprint("ottla topics --create --if-not-exists --replica-assignment ", id, topic))
		w.run(1, "echo only-copy | ottla console-producer"+topic)
		w.signal(syscall.SIGTERM, id)
		check(t, os.Mkdir(w.path(id, "data-metadata"), 0o755))

		settings := w.file(id, "server.properties")
		w.configure(id, settings+"metadata.log.dir=/var/lib/ottla-metadata\n")
		w.start(id)
		w.awaitExit(id, "rare-operations.md#move-the-metadata-log")
		w.configure(id, settings)

		w.run(id, w.block(movingLog, 0))
		w.run(id, startInSync)
		w.await(1, "ottla console-consumer --partition 0 --offset 0 --max-messages 1"+topic, "only-copy")
	}
	w.await(1, "ottla metadata-quorum describe --status", `CurrentVoters:(.*"id"){3}.*\nCurrentObservers:\s*\[\]`)
	w.await(1, "ottla health", `^Healthy: controller \d leads 3 of 3 voters; 3 of 3 brokers`)
	w.await(1, "ottla console-consumer --topic orders --partition 0 --offset 0 --max-messages 1", "first-order")
}

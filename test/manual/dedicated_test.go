package manual

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/test/support/thorough"
)

const dedicating = "Move to dedicated controllers"

// TestMoveToDedicatedControllers hands the quorum of a secured cluster from three combined nodes to
// three new controllers, and then stops the active one. All brokers must find its successor and
// replicate a new topic, and the first record must remain.
func TestMoveToDedicatedControllers(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	w := newWalkthrough(t, true)
	w.setUp()
	w.startBroker()

	shared := w.block(dedicating, 0) + "super.users=User:CN=kafka-1"
	for id := 2; id <= machines; id++ {
		shared += fmt.Sprint(";User:CN=kafka-", id)
	}
	for id := 1; id <= 4; id++ {
		w.stopSafely(id)
		w.change(id, shared)
		w.run(id, startInSync)
	}
	for id := 5; id <= 7; id++ {
		own := strings.NewReplacer("node.id=5", fmt.Sprint("node.id=", id), "kafka-5", fmt.Sprint("kafka-", id))
		w.install(id, w.properties(id))
		w.change(id, shared+"\n"+own.Replace(w.block(dedicating, 1)))
		w.run(id, w.block(securing, 1))
		w.rebuild(id)
	}
	for id := 1; id <= 3; id++ {
		w.stopSafely(id)
		voter := fmt.Sprintf("--controller-id %d --controller-directory-id %s", id, w.directoryID(id))
		w.run(4, regexp.MustCompile(`--controller-id 3 \S+ \S+`).ReplaceAllLiteralString(w.block("Remove a controller", 1), voter))
		w.configure(id, controllerParts.ReplaceAllString(w.file(id, "server.properties"), ""))
		w.run(id, startInSync)
	}

	w.await(1, "ottla cluster list-endpoints --bootstrap-controller kafka-5:9093", `^ID.*\n([567] .*\n){3}$`)
	w.await(1, "ottla metadata-quorum describe --status", `CurrentVoters:([^{]*\{"id": [567],[^}]*\}){3}\]\nCurrentObservers:([^{]*\{"id": [1-4],[^}]*\}){4}`)
	w.signal(syscall.SIGTERM, w.leaderAccordingTo(5))
	w.run(1, "ottla topics --create --if-not-exists --topic after --replica-assignment 1:2:3:4")
	w.run(1, "echo first-after | ottla console-producer --topic after")
	w.await(1, w.block("Check replication", 0), `^$`)
	w.await(1, "ottla console-consumer --topic after --partition 0 --offset 0 --max-messages 1", "first-after")
	w.await(1, "ottla console-consumer --topic orders --partition 0 --offset 0 --max-messages 1", "first-order")
}

func (w *walkthrough) stopSafely(id int) {
	w.run(id, strings.Replace(w.block("Restart a node", 0), "--id 2", fmt.Sprint("--id ", id), 1))
	w.signal(syscall.SIGTERM, id)
}

// leaderAccordingTo returns the active controller that the voter on machine id has stored.
func (w *walkthrough) leaderAccordingTo(id int) int {
	var state struct {
		LeaderID int `json:"leaderId"`
	}
	check(w.t, json.Unmarshal([]byte(w.file(id, "data/__cluster_metadata-0/quorum-state")), &state))
	if w.servers[state.LeaderID] == nil {
		w.t.Fatalf("kafka-%d names %d as its leader, which does not run", id, state.LeaderID)
	}
	return state.LeaderID
}

func (w *walkthrough) file(id int, name string) string {
	text, err := os.ReadFile(w.path(id, name))
	check(w.t, err)
	return string(text)
}

// change replaces settings in the file of machine id.
func (w *walkthrough) change(id int, settings string) {
	text := w.file(id, "server.properties")
	for line := range strings.Lines(strings.TrimSpace(settings)) {
		line = strings.TrimSpace(line)
		if key, _, found := strings.Cut(line, "="); found {
			text = regexp.MustCompile(`(?m)^`+regexp.QuoteMeta(key)+`=.*$`).ReplaceAllLiteralString(text, line)
		}
	}
	w.configure(id, text)
}

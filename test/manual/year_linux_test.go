package manual

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/support/thorough"
)

// year is a cluster from ottla init with its standby, and an application that uses librdkafka.
type year struct {
	*network
	file     string // the application's client file
	programs map[string]*exec.Cmd
}

const asStandbysAdmin = " --command-config ../standby/admin.properties"

var standbyHosts = []string{"kafka-5", "kafka-6", "kafka-7"}

// TestAYear takes a cluster from the previous release through a year's events. A producer and a consumer run throughout,
// and restart only to load another client file.
func TestAYear(t *testing.T) {
	thorough.Only(t)
	earlier := os.Getenv("OTTLA_EARLIER")
	if earlier == "" {
		thorough.Lacks(t, "set OTTLA_EARLIER to the binary of the previous release, as .ci/release year does")
	}
	if exec.Command("python3", "-c", "import confluent_kafka").Run() != nil {
		thorough.Lacks(t, "this test needs confluent-kafka in PYTHONPATH")
	}
	y := &year{network: newNetwork(t, 7), programs: map[string]*exec.Cmd{}}
	y.setUpWith(earlier)
	for _, event := range []func(){y.upgrade, y.editRetention, y.addBroker, y.replaceMachine, y.addStandby, y.replaceLeakedPassword,
		y.retireBroker, y.changeCA, y.changeStandbysCA, y.failOver, y.failBack} {
		event()
		y.awaitRecords()
	}
	y.countRecords()
}

func (y *year) setUpWith(earlier string) {
	for _, host := range threeHosts {
		y.admin(fmt.Sprintf("ssh %s mount --bind %q /usr/local/bin/ottla", host, earlier))
	}
	y.admin(fmt.Sprintf("%q init kafka-1 kafka-2 kafka-3", earlier))
	y.admin("for file in */server.properties; do printf '%s\\n' log.retention.check.interval.ms=1000 log.initial.task.delay.ms=1000 >>$file; done")
	y.admin(y.installTogether(threeHosts...)+"ottla health --wait 80s", fmt.Sprintf(healthy, 3))
	y.admin(fmt.Sprintf("%q users add shop --client librdkafka --file shop.conf", earlier))
	y.admin(`ottla topics --create --topic shop.numbers --partitions 4; : >../acknowledged; : >../received
		openssl req -x509 -newkey ed25519 -nodes -subj /CN=partner -keyout ../partner.key | ssh kafka-2 tee -a /etc/ottla/ca.pem >../partner.pem`)
	y.load("shop.conf")
	y.awaitRecords()
}

// load restarts the application with copies of a client file and its CAs, which later commands leave alone.
func (y *year) load(file string) {
	y.t.Helper()
	y.stop("write", "read")
	y.file = file
	y.admin(fmt.Sprintf(`cp "$(sed -n 's/^ssl.ca.location=//p' %s)" ../deployed.pem
		sed "s|^ssl.ca.location=.*|ssl.ca.location=$PWD/../deployed.pem|" %[1]s >../deployed.conf`, file))
	y.start()
}

// moveTo changes only the address in the application's file.
func (y *year) moveTo(hosts []string) {
	y.t.Helper()
	y.stop("write", "read")
	y.admin("sed -i 's/^bootstrap.servers=.*/bootstrap.servers=" + strings.Join(hosts, ":9094,") + ":9094/' ../deployed.conf")
	y.start()
}

func (y *year) start() {
	script, err := filepath.Abs("testdata/steady_application.py")
	check(y.t, err)
	for mode, notes := range map[string]string{"write": "acknowledged", "read": "received"} {
		y.programs[mode] = y.command(y.t.Context(), fmt.Sprintf("echo $$ >../%s.pid; PYTHONPATH=%q exec python3 %q ../deployed.conf %[1]s ../%[4]s 2>>../application.log",
			mode, os.Getenv("PYTHONPATH"), script, notes))
		check(y.t, y.programs[mode].Start())
	}
	y.awaitRecords()
}

// stop fails if a program has ended by itself.
func (y *year) stop(modes ...string) {
	y.t.Helper()
	for _, mode := range modes {
		if program := y.programs[mode]; program != nil {
			y.admin("kill $(cat ../" + mode + ".pid)")
			check(y.t, program.Wait())
			delete(y.programs, mode)
		}
	}
}

// awaitRecords waits until the consumer has 20 records that the producer has written since the call.
func (y *year) awaitRecords() {
	y.t.Helper()
	y.admin(`before=$(wc -l <../acknowledged); until [ $(wc -l <../acknowledged) -ge $((before + 20)) ]; do sleep 0.1; done
		tail -n 20 ../acknowledged >../awaited; until [ $(grep -xFf ../awaited ../received | sort -u | wc -l) = 20 ]; do sleep 0.1; done`)
}

func (y *year) restartInTurn() {
	for i, host := range threeHosts {
		y.admin(fmt.Sprintf(`ottla cluster safe-to-stop --id %d --wait; ssh %s systemctl restart ottla
			ssh %[2]s ottla ready /etc/ottla/server.properties --in-sync --wait 80s`, i+1, host))
		y.awaitRecords()
	}
}

// upgrade leaves the directory and the installed files as the previous release has written them.
func (y *year) upgrade() {
	before := y.admin("ottla health | grep ^Release")
	for _, host := range threeHosts {
		y.admin("ssh " + host + " umount --lazy /usr/local/bin/ottla")
	}
	y.restartInTurn()
	if y.admin("ottla health --wait 80s | grep ^Release", "on nodes 1,2,3") == before {
		y.t.Fatal("the nodes run the same release as before")
	}
}

// editRetention edits the installed files, and writes records that a broker with the default retention would delete at once.
func (y *year) editRetention() {
	for _, host := range threeHosts {
		y.admin("echo log.retention.hours=-1 | ssh " + host + " tee -a /etc/ottla/server.properties")
	}
	y.restartInTurn()
	y.admin(`ottla topics --create --topic archive --partitions 4
		for i in $(seq 400); do echo '{"key": "'$i'", "value": "old", "timestamp": 1700000000000}'; done | ottla console-producer --topic archive --json`)
}

// installWithEdits gives an empty host the lines that its installer asks for.
func (y *year) installWithEdits(host string) {
	y.t.Helper()
	y.refused(y.install(host), `(?m)Nothing was changed.*\nlog.retention.ms=-1$`)
	y.admin("echo log.retention.ms=-1 >>"+host+"/server.properties\n"+y.install(host)+"; ottla health --wait 80s", "3 of 3 voters; 4 of 4 brokers")
}

func (y *year) addBroker() {
	y.admin("ottla init --add kafka-4")
	y.installWithEdits("kafka-4")
	y.admin("ottla rebalance --execute", "Done: changed")
	y.admin("ottla topics --describe --topic archive", `Leader: 4\b`)
}

func (y *year) replaceMachine() {
	y.cutPower("kafka-1")
	y.admin("rm -r $MACHINES/kafka-1/{etc,work}")
	y.newDisk("kafka-1")
	y.boot("kafka-1")
	y.awaitRecords()
	y.installWithEdits("kafka-1")
}

const atTheStandby = "cd ../standby; export OTTLA_COMMAND_CONFIG=$PWD/admin.properties\n"

// addStandby lets the mirror log in as the administrator, whose key the change of the CA replaces.
func (y *year) addStandby() {
	y.admin("ottla init --dir ../standby " + strings.Join(standbyHosts, " "))
	y.admin(atTheStandby + "for file in */server.properties; do echo log.retention.hours=-1 >>$file; done\n" + y.installTogether(standbyHosts...) + "ottla health --wait 80s")
	y.admin("ottla mirror create --mirror main --source kafka-1:9092,kafka-2:9092 --source-config admin.properties --topics '.*'" + asStandbysAdmin)
	y.admin("ottla users add shop --from shop.conf --prefix shop. --file both.conf" + asStandbysAdmin)
	y.load("both.conf")
}

func (y *year) replaceLeakedPassword() {
	y.admin("ottla users add shop --leaked --client librdkafka --file safe.conf", "connections are closed")
	y.admin("ottla users add shop --leaked --from safe.conf --file safe-both.conf"+asStandbysAdmin, "connections are closed")
	y.eventually("grep 'Authentication failed' ../application.log")
	y.load("safe-both.conf")
}

func (y *year) retireBroker() {
	y.keepOldKeys("kafka-4")
	y.tryOldKeys(true, "kafka-1")
	y.admin("ottla rebalance --remove-brokers 4 --execute", "holds no replicas")
	y.admin("ssh kafka-4 systemctl stop ottla; ottla cluster unregister --id 4; ottla init --remove kafka-4")
}

// changeCA includes kafka-2 and kafka-3, whose files the previous release has installed.
func (y *year) changeCA() {
	starts := y.count("Starting node", threeHosts...)
	y.changeCAInFits(threeHosts, y.awaitRecords, func() {
		y.admin("ottla mirror alter --mirror main --source-config admin.properties" + asStandbysAdmin)
		y.load(y.file)
	})
	y.tryOldKeys(false, threeHosts...)
	y.admin("ssh kafka-2 cat /etc/ottla/ca.pem | diff - <(cat ../partner.pem ca.pem); ottla health --wait 80s", "3 of 3 voters; 3 of 3 brokers")
	if now := y.count("Starting node", threeHosts...); now != starts {
		y.t.Errorf("the nodes have started %d times during the change of the CA", now-starts)
	}
}

func (y *year) changeStandbysCA() {
	for _, step := range []string{"ottla init --new-ca trust", signStep, dropStep} {
		y.admin(atTheStandby + step + " --clients ../ottla-cluster\n" + y.installTogether(standbyHosts...))
	}
	y.load(y.file)
	y.admin("grep -c BEGIN ../deployed.pem", `\A2\n`)
}

// failOver cuts the power under traffic. The mirror is paused just before, so that the standby is sure to lack the last records.
func (y *year) failOver() {
	y.eventually("ottla console-consumer --topic shop.numbers --from-beginning --exit-at-end" + asStandbysAdmin + " | grep -xFf ../awaited")
	y.admin("ottla mirror pause --mirror main" + asStandbysAdmin)
	y.awaitRecords()
	y.awaitRecords()
	y.cutPower(threeHosts...)
	y.stop("write")
	y.admin("ottla mirror failover --mirror main"+asStandbysAdmin, "Topics now writable: 2")
	y.moveTo(standbyHosts)
	y.admin("ottla mirror apply-retention --mirror main" + asStandbysAdmin)
}

func (y *year) failBack() {
	for _, host := range threeHosts {
		y.boot(host)
		y.admin("ssh " + host + " systemctl start ottla")
	}
	y.admin("ottla health --wait 80s")
	const fromStandby = " --mirror back --source-config ../standby/admin.properties"
	y.admin("ottla mirror create --source kafka-5:9092 --topics '.*' --failback" + fromStandby + "; ottla mirror delete --mirror main" + asStandbysAdmin)
	y.awaitRecords()
	y.stop("write", "read")
	y.admin("ottla mirror promote --mirror back; ottla mirror verify"+fromStandby, "8 equal, 0 different, 0 not compared")
	y.moveTo(threeHosts)
}

// countRecords finds each acknowledged record in the topic, or in the files into which the failback has put the unmirrored ones.
func (y *year) countRecords() {
	y.stop("write")
	y.eventually(`[ "$(ottla consumer-groups --describe --group shop.year | awk '$2 == "shop.numbers" { print $6 }' | xargs)" = "0 0 0 0" ]`)
	y.stop("read")
	y.admin(`cd ..; export LC_ALL=C
		ottla console-consumer --topic shop.numbers --from-beginning --exit-at-end | sort >stored
		for file in $(ssh kafka-2 find /var/lib/ottla -path "'*/unmirrored.*.log'"); do ssh kafka-2 ottla dump-log --print-data-log --files $file; done |
			sed -n 's/.* payload: //p' | sort >aside
		sort -o acknowledged acknowledged; sort -uo received received
		echo "$(wc -l <acknowledged) acknowledged, $(sort stored aside | comm -23 acknowledged - | wc -l) lost, $(uniq -d stored | wc -l) stored twice," \
			"$(comm -23 stored received | wc -l) skipped, $(comm -12 acknowledged aside | wc -l) set aside"`,
		`(?m)^[1-9]\d+ acknowledged, 0 lost, 0 stored twice, 0 skipped, [1-9]\d* set aside`)
	y.admin("ottla console-consumer --topic archive --from-beginning --exit-at-end | wc -l", `(?m)^400$`)
}

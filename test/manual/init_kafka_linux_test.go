//go:build interop

package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

func java(t *testing.T, class string) string {
	return fmt.Sprintf(`java -Xmx300m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "%s/*" %s`, servertest.Libs(t), class)
}

// TestInitWithOtherClients writes and reads with Kafka's Java client and with librdkafka, from the files of ottla users add.
func TestInitWithOtherClients(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 3)
	n.firstDay()
	const shop = " --bootstrap-server kafka-1:9094 --command-config shop.properties --topic shop.orders"
	n.admin("echo from-java | " + java(t, "org.apache.kafka.tools.ConsoleProducer") + shop)
	script, err := filepath.Abs("testdata/rdkafka_application.py")
	check(t, err)
	python := fmt.Sprintf("PYTHONPATH=%q python3 %s ", os.Getenv("PYTHONPATH"), script)
	n.admin("ottla users add pay --prefix shop. --client librdkafka >pay.conf; stat -c %a pay.conf", "(?m)^600$")
	n.admin(python+"pay.conf shop.pay write", "first-order from-java from-librdkafka")
	n.admin(n.block("Add a user", 0))
	n.admin(python+"reports.conf reports.daily read", "first-order from-java from-librdkafka")
	n.admin(java(t, "org.apache.kafka.tools.consumer.ConsoleConsumer")+shop+" --group shop.java --from-beginning --max-messages 3", "(?s)from-java.*from-librdkafka")
	n.admin("ottla health", fmt.Sprintf(healthy, 3))
}

// TestKafkaRunsFromInitsFiles lets the founder ask two of Kafka's controllers, and then starts Kafka on its directory too.
func TestKafkaRunsFromInitsFiles(t *testing.T) {
	t.Parallel()
	n := newNetwork(t, 3)
	n.admin(n.block("Write the files", 0))
	startKafka := func(host string) {
		n.admin(fmt.Sprintf("ssh %s '%s /etc/ottla/server.properties >/var/log/ottla.log 2>&1 </dev/null &'", host, java(t, "kafka.Kafka")))
	}
	for _, host := range []string{"kafka-3", "kafka-2"} {
		n.admin(n.install(host) + " --no-start")
		startKafka(host)
	}
	n.eventually("ssh kafka-2 ss -ltn | grep :9093 && ssh kafka-3 ss -ltn | grep :9093")
	n.admin(n.install("kafka-1")+" --no-start", "none knows a cluster, so this node founds it")
	startKafka("kafka-1")
	n.eventually(`ottla metadata-quorum describe --status | grep 'CurrentVoters.*"id": 1,.*"id": 2,.*"id": 3,'`)
	n.eventually("[ $(ottla cluster list-endpoints | grep -c kafka-) = 3 ]")
	n.admin(java(t, "org.apache.kafka.tools.TopicCommand") + " --bootstrap-server kafka-1:9092 --command-config admin.properties --list")
	n.admin(n.block("Connect an application", 0))
	n.admin(n.block("Connect an application", 1), "(?m)^first-order$")

	n.cutPower("kafka-1")
	n.admin("rm -r $MACHINES/kafka-1/etc $MACHINES/kafka-1/work")
	n.newDisk("kafka-1")
	n.boot("kafka-1")
	n.admin(n.install("kafka-1"), "The cluster exists", complete)
}

package sources

import (
	"strings"
	"testing"
)

func TestRefusalsSayWhatToWrite(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.source.CreateTopic("orders-eu", 1)
	w.source.CreateTopic("__debezium-heartbeat.db", 1)
	create := "create --dry-run --source " + w.source.BootstrapServers()
	for args, want := range map[string]string{
		"t,orders-eu":  "write 't|orders-eu'",
		"orders*":      "write 'orders.*'",
		"__debezium.*": "it matches __debezium-heartbeat.db, but a mirror leaves out the names that start with __",
		"absent":       "has Describe on the topics",
	} {
		w.expect(create+" --topics "+args, 1, want)
	}
	w.expect(create+" --topics .* --exclude t,u", 0, "--exclude takes one regular expression, not a list; separate names with |, as in 't|u'")

	const sasl, secret = "security.protocol=SASL_PLAINTEXT\n", "very-secret"
	const entry = `org.apache.kafka.common.security.plain.PlainLoginModule required username="u" password="` + secret + `";`
	for file, want := range map[string]string{
		"security.protocol=SSL\nssl.truststore.location=truststore.jks":                  "copy it to each of them, and write its absolute path in ssl.truststore.location",
		"security.protocol=SSL\nssl.ca.location=ca.pem":                                  "write ssl.truststore.type=PEM and ssl.truststore.location",
		sasl + "sasl.mechanisms=SCRAM-SHA-512\nsasl.username=u\nsasl.password=" + secret: "write sasl.mechanism=SCRAM-SHA-512 and sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule",
		sasl + "sasl.mechanism=PLAIN":                                                    "write the entry of that file's section KafkaClient as sasl.jaas.config=",
		sasl + "sasl.jaas.config=KafkaClient { " + entry + " };":                         "write only what is between its braces",
		sasl + "KafkaClient {\n" + entry + "\n};":                                        "write only what is between its braces",
	} {
		if out := w.expect(create+" --topics t --source-config "+writeFile(t, file), 1, want); strings.Contains(out, secret) {
			t.Errorf("the output shows the password:\n%s", out)
		}
	}
}

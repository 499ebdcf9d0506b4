package sources

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/ottlatest"
)

func TestRefusalsSayWhatToWrite(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.source.CreateTopic("orders-eu", 1)
	w.source.CreateTopic("__remote_log_metadata", 1)
	create := "create --dry-run --source " + w.source.BootstrapServers()
	for args, want := range map[string]string{
		"t,orders-eu":    "write 't|orders-eu'",
		"orders*":        "write 'orders.*'",
		"__remote_log.*": "it matches __remote_log_metadata, but a mirror leaves out the brokers' own topics",
		"*":              "write '.*'",
		"absent":         "has Describe on the topics",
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
		"security.protocol=SSL":                                  "which may have no TLS",
		sasl + "sasl.mechanism=PLAIN\nsasl.jaas.config=" + entry: "takes no SASL login",
		sasl + "sasl.mechanism=PLAIN":                            "write the entry of that file's section KafkaClient as sasl.jaas.config=",
		sasl + "sasl.jaas.config=KafkaClient { " + entry + " };": "write only what is between its braces",
		sasl + "KafkaClient {\n" + entry + "\n};":                "write only what is between its braces",
	} {
		if out := w.expect(create+" --topics t --source-config "+writeFile(t, file), 1, want); strings.Contains(out, secret) {
			t.Errorf("the output shows the password:\n%s", out)
		}
	}
}

func TestSourceThatNeedsALoginSaysSo(t *testing.T) {
	t.Parallel()
	secured := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.User("u", "very-secret"), ottlatest.LogLevel(slog.LevelError))
	newWorld(t, 1).expect("create --topics t --source "+secured.BootstrapServers(), 1, "set security.protocol")
}

func TestDeleteNamesTheRetentionThatWasNotApplied(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.expect("create --topics t --source "+w.source.BootstrapServers(), 0)
	w.await("copying")
	w.expect("failover", 0)
	w.expect("delete", 0, "Deleted mirror m.", "topic t keeps an unlimited retention", "retention.ms=604800000")
}

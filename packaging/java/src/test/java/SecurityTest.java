import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.ottla.OttlaCluster;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.InvalidRecordException;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;

/** Tests of users, ACLs and TLS. */
class SecurityTest {
  @Test
  void userIsDeniedAndMeetsTheFault() throws Exception {
    var builder =
        OttlaCluster.builder()
            .tls()
            .user("alice", "<secret>")
            .user("remoteBootstrapServers", "a:1")
            .topic("orders", 1)
            .topic("audit", 1)
            .allow("alice:Write:topic:*")
            .deny("alice:Write:topic:audit");
    try (var owner = builder.start()) {
      var cluster = OttlaCluster.attach(owner.labUrl());
      assertNotEquals("a:1", cluster.remoteBootstrapServers().orElse(""));
      assertEquals(0, send(cluster, "orders"));
      assertInstanceOf(TopicAuthorizationException.class, failure(cluster, "audit"));
      cluster.fault("inject", Map.of("api", "Produce", "error", "INVALID_RECORD"));
      assertInstanceOf(InvalidRecordException.class, failure(cluster, "orders"));
      cluster.close();
      owner.fault("reset");
      assertEquals(1, send(cluster, "orders"));
    }
  }

  private static Throwable failure(OttlaCluster cluster, String topic) {
    return assertThrows(ExecutionException.class, () -> send(cluster, topic)).getCause();
  }

  private static long send(OttlaCluster cluster, String topic) throws Exception {
    String login =
        "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"alice\""
            + (" password=\"" + cluster.passwords().get("alice") + "\";");
    Map<String, Object> config =
        Map.of(
            "bootstrap.servers", cluster.bootstrapServers(),
            "security.protocol", "SASL_SSL",
            "ssl.truststore.type", "PEM",
            "ssl.truststore.location", cluster.caFile().orElseThrow().toString(),
            "sasl.mechanism", "SCRAM-SHA-512",
            "sasl.jaas.config", login);
    var text = new StringSerializer();
    try (var producer = new KafkaProducer<>(config, text, text)) {
      return producer.send(new ProducerRecord<>(topic, "coffee")).get().offset();
    }
  }
}

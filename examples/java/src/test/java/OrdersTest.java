import static org.junit.jupiter.api.Assertions.assertEquals;

import io.ottla.OttlaCluster;
import io.ottla.OttlaExtension;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;

@Timeout(60)
class OrdersTest {
  @RegisterExtension
  static final OttlaExtension OTTLA =
      new OttlaExtension(OttlaCluster.builder().brokers(3).topic("orders", 1));

  @Test
  void ordersSurviveTheKilledLeader(OttlaCluster cluster) throws Exception {
    try (var producer = producer(cluster, /* idempotent= */ true)) {
      producer.send(new ProducerRecord<>("orders", "coffee")).get();
      cluster.fault("kill", Map.of("leaderOf", "orders"));
      producer.send(new ProducerRecord<>("orders", "tea")).get();
    }
    assertEquals(List.of("coffee", "tea"), read(cluster, 2));
  }

  @Test
  void lostResponseDuplicatesAnOrder(OttlaCluster cluster) throws Exception {
    cluster.fault("inject", Map.of("api", "Produce", "count", 1, "loseResponse", true));
    try (var producer = producer(cluster, /* idempotent= */ false)) {
      producer.send(new ProducerRecord<>("orders", "coffee")).get();
    }
    assertEquals(List.of("coffee", "coffee"), read(cluster, 2));
  }

  static KafkaProducer<String, String> producer(OttlaCluster cluster, boolean idempotent) {
    Map<String, Object> config =
        Map.of("bootstrap.servers", cluster.bootstrapServers(), "enable.idempotence", idempotent);
    return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
  }

  static List<String> read(OttlaCluster cluster, int count) {
    Map<String, Object> config =
        Map.of("bootstrap.servers", cluster.bootstrapServers(), "auto.offset.reset", "earliest");
    var strings = new StringDeserializer();
    try (var consumer = new KafkaConsumer<>(config, strings, strings)) {
      consumer.assign(List.of(new TopicPartition("orders", 0)));
      var values = new ArrayList<String>();
      while (values.size() < count) {
        consumer.poll(Duration.ofSeconds(1)).forEach(record -> values.add(record.value()));
      }
      return values;
    }
  }
}

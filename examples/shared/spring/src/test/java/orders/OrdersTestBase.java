package orders;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.ottla.OttlaCluster;
import org.junit.jupiter.api.AfterEach;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Import;
import org.springframework.kafka.core.KafkaTemplate;

@SpringBootTest
@Import(KafkaConfiguration.class)
abstract class OrdersTestBase {
  private static long ordersOfAllClasses;

  @Autowired OttlaCluster cluster;
  @Autowired KafkaTemplate<String, String> kafka;

  @AfterEach
  void undoFaults() {
    cluster.fault("reset");
  }

  void order(String drink) {
    long offset = kafka.send("orders", drink).join().getRecordMetadata().offset();
    assertEquals(ordersOfAllClasses, offset);
    ordersOfAllClasses++;
  }
}

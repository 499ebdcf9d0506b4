package orders;

import java.util.Map;
import org.junit.jupiter.api.Test;

class TeaTest extends OrdersTestBase {
  @Test
  void orderArrivesOnceAfterItsResponseIsLost() {
    cluster.fault("inject", Map.of("api", "Produce", "count", 1, "loseResponse", true));
    order("tea");
  }
}

package orders;

import org.junit.jupiter.api.Test;

class CoffeeTest extends OrdersTestBase {
  @Test
  void orderArrives() {
    order("coffee");
  }
}

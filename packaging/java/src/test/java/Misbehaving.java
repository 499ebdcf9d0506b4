import static org.junit.jupiter.api.Assertions.fail;

import io.ottla.OttlaCluster;
import io.ottla.OttlaExtension;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Tests that fail or hang on purpose. wrappers_linux_test.go looks at what they leave. */
class Misbehaving {
  @RegisterExtension
  static final OttlaExtension OTTLA =
      new OttlaExtension(OttlaCluster.builder().setting("metric.reporters", "example.Reporter"));

  @Test
  void fails(OttlaCluster cluster) {
    fail("on purpose");
  }

  @Test
  void hangs(OttlaCluster cluster) throws InterruptedException {
    System.out.println("hanging with " + cluster.directory());
    Thread.currentThread().join();
  }
}

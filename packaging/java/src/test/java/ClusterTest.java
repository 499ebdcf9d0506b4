import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.ottla.OttlaCluster;
import io.ottla.OttlaException;
import io.ottla.OttlaExtension;
import java.nio.file.Files;
import java.util.Map;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests of the installed artifact. */
@ExtendWith(OttlaExtension.class)
class ClusterTest {
  private static OttlaCluster shared;

  @BeforeAll
  static void share(OttlaCluster cluster) {
    shared = cluster;
  }

  @AfterAll
  static void sharedClusterOutlivesTheTests() {
    assertEquals("running", shared.fault("status", Map.of("node", 1)).state());
  }

  @Test
  void testsGetTheClusterOfTheirClass(OttlaCluster cluster) {
    assertSame(shared, cluster);
  }

  @Test
  void failedStartHasTheServersMessage() {
    var builder = OttlaCluster.builder().setting("num.partitons", "3");
    String message = assertThrows(OttlaException.class, builder::start).getMessage();
    assertTrue(message.contains("is it num.partitions?"), message);
  }

  @Test
  void closeDeletesTheData() {
    var cluster = OttlaCluster.builder().controllers(1).start();
    assertTrue(Files.exists(cluster.directory().resolve("controller-101")));
    cluster.close();
    cluster.close();
    assertFalse(Files.exists(cluster.directory()));
    assertEquals("", cluster.warnings());
  }

  @Test
  void faultsLogInToSecureClusters() {
    try (var cluster = OttlaCluster.builder().args("--secure").start()) {
      assertEquals(1, cluster.fault("fill disk", Map.of("node", "controller")).node());
      var unknown = Map.of("leaderOf", "<a&b>");
      assertEquals(
          "kill: No running node knows partition 0 of topic \"<a&b>\".",
          assertThrows(OttlaException.class, () -> cluster.fault("kill", unknown)).getMessage());
    }
  }
}

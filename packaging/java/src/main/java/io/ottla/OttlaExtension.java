package io.ottla;

import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * Gives JUnit 5 tests an {@link OttlaCluster} as a parameter, and adds its warnings to a failure.
 *
 * <p>Each test gets a new cluster. If a {@code @BeforeAll} method or the constructor takes the
 * parameter, the tests of that class share one.
 */
public final class OttlaExtension
    implements ParameterResolver, AfterEachCallback, AfterAllCallback {
  private final OttlaCluster.Builder builder;

  /** Starts clusters of one broker, for {@code @ExtendWith}. */
  public OttlaExtension() {
    this(OttlaCluster.builder());
  }

  /** Starts clusters with these options, for a static field with {@code @RegisterExtension}. */
  public OttlaExtension(OttlaCluster.Builder builder) {
    this.builder = builder;
  }

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    return parameter.getParameter().getType() == OttlaCluster.class;
  }

  @Override
  public OttlaCluster resolveParameter(ParameterContext parameter, ExtensionContext context) {
    return store(context)
        .getOrComputeIfAbsent(this, key -> new Slot(), Slot.class)
        .startOnce(builder);
  }

  @Override
  public void afterEach(ExtensionContext context) {
    finish(context);
  }

  @Override
  public void afterAll(ExtensionContext context) {
    finish(context);
  }

  private void finish(ExtensionContext context) {
    // A store's get also searches the enclosing contexts, and its remove does not.
    Slot slot = store(context).get(this, Slot.class);
    if (slot == null || slot.cluster == null) {
      return;
    }
    if (store(context).remove(this) != null) {
      slot.cluster.close();
    }
    String warnings = slot.cluster.warnings();
    if (!warnings.isEmpty()) {
      OttlaException note = new OttlaException("the cluster's warnings:\n" + warnings);
      note.setStackTrace(new StackTraceElement[0]);
      context.getExecutionException().ifPresent(failure -> failure.addSuppressed(note));
    }
  }

  private static ExtensionContext.Store store(ExtensionContext context) {
    return context.getStore(ExtensionContext.Namespace.create(OttlaExtension.class));
  }

  /** Keeps a failed start out of the store, which would throw it again at every access. */
  private static final class Slot {
    private volatile OttlaCluster cluster;

    synchronized OttlaCluster startOnce(OttlaCluster.Builder builder) {
      if (cluster == null) {
        cluster = builder.start(line -> {});
      }
      return cluster;
    }
  }
}

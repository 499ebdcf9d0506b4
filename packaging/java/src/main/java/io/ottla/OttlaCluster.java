package io.ottla;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/**
 * A running Kafka cluster, which ends with {@link #close} or with this JVM.
 *
 * <pre>{@code
 * try (var cluster = OttlaCluster.builder().topic("orders", 3).start()) {
 *   placeOrder(cluster.bootstrapServers());
 * }
 * }</pre>
 */
public final class OttlaCluster implements AutoCloseable {
  static final Duration TIMEOUT = Duration.ofMinutes(1);

  private final Process process; // null if attached
  private final Thread logReader;
  private final StringBuffer warnings = new StringBuffer();
  private final Fields ready;

  private OttlaCluster(Process process, Consumer<String> onWarning) {
    this.process = process;
    logReader = new Thread(() -> readLog(onWarning), "ottla-log");
    logReader.setDaemon(true);
    logReader.start();
    ready = awaitReady();
  }

  private OttlaCluster(Fields description) {
    process = null;
    logReader = null;
    ready = description;
  }

  /** Uses the cluster of another process, which keeps its warnings and also closes it. */
  public static OttlaCluster attach(String labUrl) {
    return new OttlaCluster(Lab.call(labUrl, "describe", Map.of()));
  }

  /** Returns the builder of a cluster with one broker and no topics. */
  public static Builder builder() {
    return new Builder();
  }

  /** Returns the brokers' addresses, separated by commas. */
  public String bootstrapServers() {
    return ready.text("bootstrapServers").orElseThrow();
  }

  /** Returns the addresses for clients in containers, with {@code --host}. */
  public Optional<String> remoteBootstrapServers() {
    return ready.text("remoteBootstrapServers");
  }

  /** Returns the web console's address, unless a setting has turned it off. */
  public Optional<String> consoleUrl() {
    return ready.text("console");
  }

  /** Returns the directory that has a subdirectory for each node. */
  public Path directory() {
    return Path.of(ready.text("dir").orElseThrow());
  }

  /** Returns the super user's properties file, with users or TLS. */
  public Optional<Path> clientConfig() {
    return ready.text("clientConfig").map(Path::of);
  }

  /** Returns the certificate that clients must trust, with TLS. */
  public Optional<Path> caFile() {
    return ready.text("caFile").map(Path::of);
  }

  /** Returns the password of each user, including the super user admin. */
  public Map<String, String> passwords() {
    return ready.passwords();
  }

  /** Returns what {@link #attach} takes. Whoever knows it can inject faults and read passwords. */
  public String labUrl() {
    String advice = "faults need the console; do not set ottla.console.listener";
    return ready.text("labUrl").orElseThrow(() -> new OttlaException(advice));
  }

  /** Returns the nodes' warnings and errors so far. A healthy cluster has none. */
  public String warnings() {
    return warnings.toString();
  }

  /**
   * Begins or ends a fault, as in {@code fault("kill", Map.of("leaderOf", "orders"))}.
   *
   * @param action kill, stop, start, freeze, thaw, isolate, reconnect, hang disk, fill disk, heal
   *     disk, corrupt or status for a node; inject, remove or status for requests; reset to undo
   *     all faults
   * @param fields node, or leaderOf and partition, for a node; api, topic, count, error, delayMs
   *     and loseResponse for inject; id for an injected fault
   * @throws OttlaException with the reason, if the cluster refuses the call
   */
  public FaultResult fault(String action, Map<String, ?> fields) {
    return new FaultResult(Lab.call(labUrl(), action, fields));
  }

  /** Calls an action that takes no fields, as in {@code fault("reset")}. */
  public FaultResult fault(String action) {
    return fault(action, Map.of());
  }

  /** Stops the cluster and deletes its data. Further calls do nothing. */
  @Override
  public synchronized void close() {
    if (process == null) {
      return;
    }
    process.toHandle().destroy(); // Process.destroy would also close the log's pipe
    try {
      if (!process.waitFor(TIMEOUT.toSeconds(), TimeUnit.SECONDS)) {
        process.destroyForcibly();
      }
      logReader.join();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt(); // the cluster finishes by itself
    }
  }

  private Fields awaitReady() {
    try (BufferedReader output = reader(process.getInputStream())) {
      String line = output.readLine();
      if (line != null) {
        return new Fields(line);
      }
    } catch (IOException e) {
      warnings.append(e).append('\n');
    }
    close();
    int code = process.onExit().join().exitValue();
    throw new OttlaException("the cluster did not start (exit code " + code + "):\n" + warnings);
  }

  private void readLog(Consumer<String> onWarning) {
    try (BufferedReader log = reader(process.getErrorStream())) {
      for (String line = log.readLine(); line != null; line = log.readLine()) {
        warnings.append(line + "\n");
        onWarning.accept(line);
      }
    } catch (IOException e) {
      warnings.append("read the cluster's log: " + e + "\n");
    }
  }

  private static BufferedReader reader(InputStream stream) {
    return new BufferedReader(new InputStreamReader(stream, StandardCharsets.UTF_8));
  }

  /** The options of a cluster. One builder can start many clusters. */
  public static final class Builder {
    private final List<String> flags = new ArrayList<>();

    private Builder() {}

    /** Sets the number of brokers, which have ids from 1. */
    public Builder brokers(int count) {
      return replace("--brokers=", count);
    }

    /** Sets the number of dedicated controllers. By default, several brokers get one. */
    public Builder controllers(int count) {
      return replace("--controllers=", count);
    }

    private Builder replace(String flag, int count) {
      flags.removeIf(earlier -> earlier.startsWith(flag));
      return args(flag + count);
    }

    /** Adds a topic with up to three replicas. */
    public Builder topic(String name, int partitions) {
      return args("--topic=" + name + ":" + partitions);
    }

    /** Sets a key of server.properties on all nodes. */
    public Builder setting(String key, String value) {
      return args("--override=" + key + "=" + value);
    }

    /** Makes all listeners use TLS, with certificates that {@code caFile} vouches for. */
    public Builder tls() {
      return args("--tls");
    }

    /** Adds a user for SASL PLAIN and SCRAM. With any user, clients must log in. */
    public Builder user(String name, String password) {
      return args("--user=" + name + ":" + password);
    }

    /** Adds an ACL such as "alice:Write:topic:orders". With any ACL, all else is denied. */
    public Builder allow(String acl) {
      return args("--allow=" + acl);
    }

    /** Adds an ACL that overrides {@link #allow}. */
    public Builder deny(String acl) {
      return args("--deny=" + acl);
    }

    /** Adds flags of {@code ottla cluster}. */
    public Builder args(String... args) {
      flags.addAll(List.of(args));
      return this;
    }

    /** Starts a cluster whose warnings go to {@link System#err}. */
    public OttlaCluster start() {
      return start(line -> System.err.println(line));
    }

    /**
     * Starts a cluster on free ports, and waits until it and its topics are ready.
     *
     * @param onWarning gets each warning and error of the nodes, on another thread
     * @throws OttlaException with the server's message, if the start fails
     */
    public OttlaCluster start(Consumer<String> onWarning) {
      ProcessBuilder command = new ProcessBuilder(Binary.path().toString(), "cluster", "--fixture");
      command.command().addAll(flags);
      try {
        return new OttlaCluster(command.start(), onWarning);
      } catch (IOException e) {
        throw new OttlaException("start the cluster", e);
      }
    }
  }
}

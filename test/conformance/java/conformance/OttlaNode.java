package conformance;

import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import kafka.server.KafkaConfig;
import kafka.server.SharedServer;
import org.apache.kafka.clients.admin.Admin;

/** The Ottla process that runs in place of a test's broker, controller or combined server. */
final class OttlaNode {
    /** Held while a process starts: until its exec, it keeps the JVM's sockets bound. */
    static final Object FORKING = new Object();
    private static final long START_TIMEOUT_MILLIS = 60_000;

    final Lane lane = Lane.current();
    final KafkaConfig config;
    final NodeSettings settings;
    final MetadataReplay metadata;
    volatile boolean ready;

    private final File log = lane.log;
    private volatile Process process;
    private int httpPort;
    private LoginRelay relay;
    private Admin admin;

    OttlaNode(SharedServer server) {
        config = server.brokerConfig();
        settings = new NodeSettings(server);
        metadata = new MetadataReplay(this, List.of(config, server.controllerConfig()));
    }

    boolean alive() {
        Process p = process;
        return p != null && p.isAlive();
    }

    /** Starts the process if it does not run. A controller need not be ready, because its quorum may not have started. */
    void start(boolean awaitReady) throws Exception {
        spawn();
        long deadline = System.currentTimeMillis() + START_TIMEOUT_MILLIS;
        while (!get("/readyz").startsWith(awaitReady ? "HTTP/1.0 200" : "HTTP")) {
            if (!alive() || System.currentTimeMillis() > deadline) {
                List<String> lines = Files.readAllLines(log.toPath(), StandardCharsets.ISO_8859_1);
                throw new IllegalStateException("node " + config.nodeId() + " did not start: " + lines.get(lines.size() - 1));
            }
            Thread.sleep(50);
        }
        ready = true;
    }

    private synchronized void spawn() throws Exception {
        if (alive()) {
            return;
        }
        Properties properties = settings.build(log.getName());
        httpPort = Servers.freePort();
        properties.put("ottla.http.listener", "127.0.0.1:" + httpPort);
        if (settings.relayedPort != 0) {
            relay = new LoginRelay(settings.ports.get("CLIENT"), settings.relayedPort);
        }
        File file = File.createTempFile("node", ".properties");
        try (OutputStream out = new FileOutputStream(file); OutputStream copy = new FileOutputStream(log, true)) {
            properties.store(out, null);
            properties.store(copy, null);
        }
        ProcessBuilder builder = new ProcessBuilder(System.getProperty("ottla.binary"), "server", "--config", file.getPath())
            .redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(log));
        builder.environment().keySet().removeIf(name -> name.startsWith("KAFKA_"));
        builder.environment().put("KAFKA_OPTS", Stream
            .of("java.security.auth.login.config", "java.security.krb5.conf", "org.apache.kafka.sasl.oauthbearer.allowed.urls")
            .filter(key -> System.getProperty(key) != null).map(key -> "-D" + key + "=" + System.getProperty(key)).collect(Collectors.joining(" ")));
        ready = false;
        synchronized (FORKING) {
            process = builder.start();
        }
    }

    void stop(boolean kill) throws IOException, InterruptedException {
        Process p = process;
        ready = false;
        if (admin != null) {
            admin.close(Duration.ZERO);
            admin = null;
        }
        if (relay != null) {
            relay.close();
        }
        if (p == null) {
            return;
        }
        try {
            if (!kill) {
                p.destroy();
                p.waitFor(30, TimeUnit.SECONDS);
            }
        } finally {
            p.destroyForcibly().waitFor();
            process = null;
        }
    }

    /** Returns a client of this node's controller listener. */
    synchronized Admin admin() {
        if (admin == null) {
            admin = Admin.create(Map.of("bootstrap.controllers", "localhost:" + settings.ports.get(config.controllerListenerNames().get(0))));
        }
        return admin;
    }

    /** Returns the whole HTTP response, or "" if the node does not respond. */
    private String get(String path) {
        try (Socket socket = new Socket(InetAddress.getLoopbackAddress(), httpPort)) {
            socket.setSoTimeout(10_000);
            socket.getOutputStream().write(("GET " + path + " HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n").getBytes(StandardCharsets.UTF_8));
            return new String(socket.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        } catch (IOException e) {
            return "";
        }
    }

    /** Returns the first sample of a metric with these labels, such as topic="t", or -1. */
    long metric(String name, String... labels) {
        return get("/metrics").lines().filter(line -> line.startsWith(name) && Stream.of(labels).allMatch(line::contains))
            .map(line -> (long) Double.parseDouble(line.substring(line.lastIndexOf(' ') + 1))).findFirst().orElse(-1L);
    }

    long appliedOffset() {
        return metric("kafka_server_brokermetadatametrics_last_applied_record_offset");
    }
}

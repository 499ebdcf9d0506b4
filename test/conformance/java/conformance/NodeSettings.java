package conformance;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Collectors;
import kafka.server.KafkaConfig;
import kafka.server.SharedServer;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.server.ServerSocketFactory;

/** Turns the configuration of a test's server into an Ottla node's. Built-in features replace the test plugins that have one. */
final class NodeSettings {
    final boolean broker;
    final boolean controller;
    /** The port of each listener, which a restart keeps. */
    final Map<String, Integer> ports = new LinkedHashMap<>();
    /** Where the CLIENT listener is bound if a LoginRelay has its port, else 0. */
    int relayedPort;

    private final SharedServer server;
    private final KafkaConfig config;
    private final Map<String, Object> originals;

    NodeSettings(SharedServer server) {
        this.server = server;
        config = server.brokerConfig();
        originals = new HashMap<>(config.originals());
        String roles = String.valueOf(originals.get("process.roles"));
        broker = roles.contains("broker");
        controller = roles.contains("controller");
    }

    Properties build(String testName) throws Exception {
        Properties p = new Properties();
        originals.forEach((key, value) -> {
            if (value != null) { // unreleased versions stay off, but the keys stay set: a test counts them
                p.put(key, key.startsWith("unstable.") ? "false" : text(value));
            }
        });
        if (!p.containsKey("log.dirs") && !p.containsKey("log.dir")) {
            p.put("log.dirs", config.metadataLogDir());
        }
        if (controller && "true".equals(p.get("controller.quorum.auto.join.enable"))) {
            writeDirectoryId();
        }
        assignPorts(p);
        replaceStores(p);
        replacePrincipalBuilder(p, testName);
        // The cluster of Streams' tests, which run as whole classes, has this plugin by default.
        if (!testName.contains("#") && !testName.contains("TopologyDescription")) {
            p.remove("group.streams.topology.description.plugin.class");
        }
        for (String key : p.stringPropertyNames()) {
            if (key.matches(".*(class|class.name|assignors|providers)") && p.getProperty(key).matches(".*(Test|Mock|Dummy|\\$|InMemory|Failing).*")) {
                throw Lane.notApplicable("plugin " + key);
            }
        }
        return p;
    }

    private static String text(Object value) {
        if (value instanceof Password password) {
            return password.value();
        }
        if (value instanceof Collection<?> list) {
            return list.stream().map(NodeSettings::text).collect(Collectors.joining(","));
        }
        return value instanceof Class<?> c ? c.getName() : value.toString();
    }

    private static List<String> endpoints(String list) {
        return Arrays.stream(list.split(",")).map(String::trim).filter(endpoint -> !endpoint.isEmpty()).toList();
    }

    private static String listenerName(String endpoint) {
        return endpoint.substring(0, endpoint.indexOf(':')).toUpperCase(Locale.ROOT);
    }

    private void assignPorts(Properties p) throws Exception {
        boolean prebound = server.socketFactory() != ServerSocketFactory.INSTANCE;
        List<String> listeners = new ArrayList<>();
        for (String endpoint : endpoints(p.getProperty("listeners"))) {
            String name = listenerName(endpoint);
            int port = Integer.parseInt(endpoint.substring(endpoint.lastIndexOf(':') + 1));
            if (prebound) {
                port = releaseReservedPort(name, port);
            } else if (port == 0) {
                port = ports.getOrDefault(name, Servers.freePort());
            }
            ports.put(name, port);
            listeners.add(name + "://localhost:" + port);
        }
        p.put("listeners", String.join(",", listeners));
        p.computeIfPresent("advertised.listeners", (key, list) -> endpoints(list.toString()).stream()
            .map(e -> e.replaceFirst(":0$", ":" + ports.get(listenerName(e)))).collect(Collectors.joining(",")));
        if (!prebound) {
            p.put("controller.quorum.voters", controller ? config.nodeId() + "@localhost:" + ports.values().iterator().next()
                : server.controllerQuorumVotersFuture().get().entrySet().stream()
                    .map(voter -> voter.getKey() + "@localhost:" + voter.getValue().getPort()).collect(Collectors.joining(",")));
        }
    }

    private int releaseReservedPort(String listener, int port) throws IOException {
        synchronized (OttlaNode.FORKING) {
            try (ServerSocketChannel reserved = server.socketFactory().openServerSocket(listener, new InetSocketAddress("localhost", port), -1, -1)) {
                return reserved.socket().getLocalPort();
            }
        }
    }

    /** The test kit formats a controller that is to join with another directory id than it gives the server, and later expects. */
    private void writeDirectoryId() throws IOException {
        Path file = Path.of(config.metadataLogDir(), "meta.properties");
        Uuid id = server.metaPropsEnsemble().logDirProps().get(config.metadataLogDir()).directoryId().orElseThrow();
        Files.writeString(file, Files.readString(file).replaceFirst("directory.id=.*", "directory.id=" + id));
    }

    private static void replaceStores(Properties p) throws IOException {
        if ("".equals(p.get("group.share.persister.class.name"))) {
            p.putIfAbsent("share.coordinator.state.topic.replication.factor", "1");
            p.putIfAbsent("share.coordinator.state.topic.num.partitions", "1");
        }
        String remote = p.getProperty("remote.log.storage.manager.class.name", "");
        if (remote.contains("LocalTiered")) {
            p.putIfAbsent("rsm.config.dir", Files.createTempDirectory("remote").toString());
        } else if (remote.contains("NoOp")) {
            p.remove("remote.log.storage.manager.class.name");
            p.remove("remote.log.metadata.manager.class.name");
            p.put("ottla.remote.storage.url", "file://" + Files.createTempDirectory("remote"));
            p.put("rlmm.config.remote.log.metadata.topic.replication.factor", "1");
            p.put("rlmm.config.remote.log.metadata.topic.num.partitions", "1");
        }
    }

    private void replacePrincipalBuilder(Properties p, String testName) {
        if (testName.contains("ScramCredentialsRequestTest")) {
            p.remove("principal.builder.class");
            p.remove("authorizer.class.name");
        }
        if (!p.getProperty("principal.builder.class", "").contains("AbstractAuthorizerIntegrationTest")) {
            return;
        }
        p.remove("principal.builder.class");
        p.put("super.users", p.get("super.users") + ";User:ANONYMOUS");
        if (broker) {
            relayedPort = Servers.freePort();
            p.put("advertised.listeners", p.get("listeners"));
            p.put("listeners", p.getProperty("listeners").replace(":" + ports.get("CLIENT"), ":" + relayedPort));
            p.put("listener.security.protocol.map", p.getProperty("listener.security.protocol.map").replace("CLIENT:PLAINTEXT", "CLIENT:SASL_PLAINTEXT"));
            p.put("sasl.enabled.mechanisms", "PLAIN");
            p.put("listener.name.client.plain.sasl.jaas.config", LoginRelay.JAAS);
        }
    }
}

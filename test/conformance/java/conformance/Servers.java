package conformance;

import java.io.IOException;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.SharedServer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.metadata.BrokerState;

/** Receives the calls that Patcher diverts from Kafka's server classes. */
public final class Servers {
    /** False when the tests run against Kafka itself. */
    public static final boolean OTTLA = System.getProperty("ottla.binary") != null;

    private static final Map<SharedServer, OttlaNode> NODES = new IdentityHashMap<>();
    private static final AtomicInteger PORTS = new AtomicInteger();

    /** Returns a port below the ephemeral range. Each JVM has a network namespace to itself. */
    public static int freePort() {
        return 10_000 + PORTS.incrementAndGet() % 20_000;
    }

    public static Object call(Object server, String method, Object[] args, Class<?> returnType) throws Throwable {
        OttlaNode node = nodeOf(server);
        node.lane.usedNodes = true;
        switch (method) {
            case "startup":
                node.start(server instanceof BrokerServer);
                if (server instanceof ControllerServer controller) {
                    controller.socketServerFirstBoundPortFuture().complete(node.settings.ports.values().iterator().next());
                }
                return null;
            case "shutdown":
                shutDown(node);
                return null;
            case "awaitShutdown":
                return null;
            case "isShutdown":
                return !node.alive();
            case "brokerState":
                return !node.alive() ? BrokerState.NOT_RUNNING : node.ready ? BrokerState.RUNNING : BrokerState.STARTING;
            case "boundPort":
                return port(node, (ListenerName) args[0]);
            default:
                return new ServerParts(node).get(method, returnType);
        }
    }

    private static OttlaNode nodeOf(Object server) {
        SharedServer shared = server instanceof BrokerServer broker ? broker.sharedServer()
            : server instanceof ControllerServer controller ? controller.sharedServer() : (SharedServer) server;
        synchronized (NODES) {
            return NODES.computeIfAbsent(shared, OttlaNode::new);
        }
    }

    private static void shutDown(OttlaNode node) throws IOException, InterruptedException {
        boolean testIsOver = Thread.currentThread().getName().startsWith("kafka-cluster-test-kit");
        // Connect's tests stop all brokers at once, and then need no controller.
        boolean stopsAllBrokers = StackWalker.getInstance().walk(frames -> frames.anyMatch(frame -> frame.getMethodName().equals("stopOnlyBrokers")));
        if (!testIsOver && !stopsAllBrokers && node.settings.broker && node.settings.controller) {
            throw Lane.notApplicable("shutdown of half a combined node");
        }
        node.stop(testIsOver);
    }

    static int port(OttlaNode node, ListenerName listener) {
        Integer port = node.settings.ports.get(listener.value().toUpperCase(Locale.ROOT));
        if (port == null) {
            throw new KafkaException("node " + node.config.nodeId() + " has no listener " + listener.value());
        }
        return port;
    }

    /** Brings the dynamic settings of a server's KafkaConfig up to date. */
    public static void refreshSettings(SharedServer server) {
        OttlaNode node;
        synchronized (NODES) {
            node = NODES.get(server);
        }
        if (node != null) {
            node.metadata.image();
        }
    }

    public static long uncleanElections() {
        return controllers(Lane.current()).stream().mapToLong(n -> n.metric("kafka_controller_controllerstats_uncleanleaderelections_total")).sum();
    }

    static List<OttlaNode> controllers(Lane lane) {
        return nodes(lane).stream().filter(node -> node.settings.controller).toList();
    }

    private static List<OttlaNode> nodes(Lane lane) {
        synchronized (NODES) {
            return NODES.values().stream().filter(node -> node.lane == lane).toList();
        }
    }

    static boolean anyAlive(Lane lane) {
        return nodes(lane).stream().anyMatch(OttlaNode::alive);
    }

    /** Kills what the tests have left running. */
    static void killAll(Lane lane) {
        List<OttlaNode> nodes = nodes(lane);
        synchronized (NODES) {
            NODES.values().removeAll(nodes);
        }
        for (OttlaNode node : nodes) {
            try {
                node.stop(true);
            } catch (IOException | InterruptedException e) {
                e.printStackTrace();
            }
        }
    }
}

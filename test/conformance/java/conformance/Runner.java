package conformance;

import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.PrintStream;
import java.lang.annotation.Annotation;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.regex.Pattern;
import org.junit.platform.engine.DiscoverySelector;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.LauncherDiscoveryRequest;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.slf4j.LoggerFactory;

/**
 * Runs units of tests on several lanes. Each unit leaves NAME.log, and NAME.result with a line per case:
 * CLASS#METHOD, status, milliseconds, the case's name and the failure, separated by tabs. A unit that has
 * a log already is skipped, so several JVMs can share a directory.
 */
public final class Runner {
    private static final long CASE_TIMEOUT_MILLIS = 150_000;
    /** The longest deadline that the tests of Connect and Streams give themselves. */
    private static final long WHOLE_CLASS_CASE_TIMEOUT_MILLIS = 600_000;

    /** A method, or a whole class, whose cases can then share a cluster. */
    private record Unit(String name, boolean wholeClass, List<DiscoverySelector> methods) { }

    /** Takes the results directory, the lanes, the seconds after which no unit starts, a pattern for CLASS#METHOD, and the classes. */
    public static void main(String[] args) throws Exception {
        File results = new File(args[0]);
        long deadline = System.currentTimeMillis() + 1000 * Long.parseLong(args[2]);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly)));
        LoggerFactory.getLogger(Runner.class).isErrorEnabled(); // sets up logging before the lanes race to do so
        Queue<Unit> units = discover(List.of(args).subList(4, args.length), Pattern.compile(args[3]));
        Lane.routeStandardStreams();
        List<Thread> lanes = new ArrayList<>();
        for (int i = 0; i < Integer.parseInt(args[1]); i++) {
            Thread lane = new Thread(() -> runLane(units, results, deadline));
            lane.start();
            lanes.add(lane);
        }
        for (Thread lane : lanes) {
            lane.join();
        }
        System.exit(0);
    }

    private static LauncherDiscoveryRequest request(List<DiscoverySelector> selectors) {
        return LauncherDiscoveryRequestBuilder.request().selectors(selectors)
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
            .configurationParameter("junit.jupiter.params.displayname.default", "{displayName}.{argumentsWithNames}").build();
    }

    private static Queue<Unit> discover(List<String> classes, Pattern wanted) throws IOException {
        Map<String, Unit> units = new LinkedHashMap<>();
        Launcher launcher = LauncherFactory.create();
        for (String c : classes) {
            String className = c.substring(c.lastIndexOf('.') + 1);
            boolean wholeClass = c.startsWith("org.apache.kafka.connect.") || c.startsWith("org.apache.kafka.streams.");
            TestPlan plan = launcher.discover(request(List.of(DiscoverySelectors.selectClass(c))));
            for (TestIdentifier root : plan.getRoots()) {
                for (TestIdentifier test : plan.getDescendants(root)) {
                    if (test.getSource().orElse(null) instanceof MethodSource source) {
                        String method = className + "#" + source.getMethodName();
                        if (wanted.matcher(method).find() && (wholeClass || startsServers(source))) {
                            Unit unit = units.computeIfAbsent(wholeClass ? className : method, name -> new Unit(name, wholeClass, new ArrayList<>()));
                            unit.methods().add(DiscoverySelectors.selectUniqueId(test.getUniqueId()));
                        }
                    }
                }
            }
        }
        return new ConcurrentLinkedQueue<>(units.values());
    }

    /**
     * Tells an integration test from a unit test in the same class, which says nothing about Ottla and
     * can fail when lanes share the JVM. A server comes from the class's harness, from the method's
     * annotation, or from a KafkaClusterTestKit that the class builds.
     */
    private static boolean startsServers(MethodSource source) throws IOException {
        for (Annotation a : source.getJavaMethod().getAnnotations()) {
            if (a.annotationType().getSimpleName().startsWith("Cluster")) {
                return true;
            }
        }
        Class<?> test = source.getJavaClass();
        for (Class<?> c = test; c != null; c = c.getSuperclass()) {
            if (c.getSimpleName().equals("QuorumTestHarness")) {
                return true;
            }
        }
        try (InputStream code = test.getResourceAsStream(test.getSimpleName() + ".class")) {
            return new String(code.readAllBytes(), StandardCharsets.ISO_8859_1).contains("KafkaClusterTestKit");
        }
    }

    private static void runLane(Queue<Unit> units, File results, long deadline) {
        Lane lane = Lane.enterNew();
        Thread thread = Thread.currentThread();
        Lane.background(() -> {
            while (true) {
                Thread.sleep(2000);
                long started = lane.startedMillis;
                if (started > 0 && System.currentTimeMillis() - started > lane.caseTimeoutMillis) {
                    thread.interrupt();
                }
            }
        });
        Launcher launcher = LauncherFactory.create();
        try {
            for (Unit unit; System.currentTimeMillis() < deadline && (unit = units.poll()) != null;) {
                lane.log = new File(results, unit.name() + ".log");
                if (lane.log.createNewFile()) {
                    Files.writeString(Path.of(results.getPath(), unit.name() + ".result"), run(launcher, lane, unit));
                }
            }
        } catch (IOException e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    private static String run(Launcher launcher, Lane lane, Unit unit) throws IOException {
        PrintStream log = new PrintStream(new FileOutputStream(lane.log, true), true);
        lane.out = lane.err = log;
        lane.caseTimeoutMillis = unit.wholeClass() ? WHOLE_CLASS_CASE_TIMEOUT_MILLIS : CASE_TIMEOUT_MILLIS;
        lane.exitProcedures.clear();
        StringBuilder lines = new StringBuilder();
        launcher.execute(request(unit.methods()), new TestExecutionListener() {
            @Override
            public void executionStarted(TestIdentifier test) {
                if (test.isTest()) {
                    log.println("=== " + methodOf(test, unit) + " " + oneLine(test.getDisplayName()));
                    lane.sentences = Sentences.METHODS.contains(methodOf(test, unit)) ? new Sentences() : null;
                    lane.missingInternal = null;
                    lane.usedNodes = Servers.anyAlive(lane);
                    lane.keysUsed.set(0);
                    lane.startedMillis = System.currentTimeMillis();
                }
            }

            @Override
            public void executionFinished(TestIdentifier test, TestExecutionResult result) {
                if (test.isTest() || result.getThrowable().isPresent()) {
                    result.getThrowable().ifPresent(failure -> failure.printStackTrace(log));
                    String line = methodOf(test, unit) + "\t" + finish(lane, test, result);
                    log.print("=== " + line);
                    lines.append(line);
                    if (!unit.wholeClass()) {
                        Servers.killAll(lane);
                    }
                }
            }
        });
        Thread.interrupted();
        Servers.killAll(lane);
        log.close();
        return lines.toString();
    }

    /** Returns CLASS#METHOD, or the unit's name for a failure outside its methods. */
    private static String methodOf(TestIdentifier test, Unit unit) {
        return unit.wholeClass() && test.getSource().orElse(null) instanceof MethodSource source ? unit.name() + "#" + source.getMethodName() : unit.name();
    }

    private static String finish(Lane lane, TestIdentifier test, TestExecutionResult result) {
        long millis = lane.startedMillis == 0 ? 0 : System.currentTimeMillis() - lane.startedMillis;
        lane.startedMillis = 0;
        Thread.interrupted();
        boolean usedNodes = lane.usedNodes || !Servers.OTTLA;
        String status = switch (result.getStatus()) {
            case SUCCESSFUL -> usedNodes ? "pass" : "no-server";
            case ABORTED -> "skipped";
            case FAILED -> lane.missingInternal == null ? "fail" : "internals";
        };
        String detail = status.equals("internals") ? lane.missingInternal : result.getThrowable().map(Runner::describe).orElse("");
        return String.join("\t", status, Long.toString(millis), oneLine(test.getDisplayName()), oneLine(detail)) + "\n";
    }

    private static String describe(Throwable failure) {
        Throwable cause = failure;
        while (cause.getCause() != null) {
            cause = cause.getCause();
        }
        return failure.toString().contains(cause.toString()) ? failure.toString() : failure + " <- " + cause;
    }

    private static String oneLine(String text) {
        return text.replaceAll("\\s+", " ");
    }
}

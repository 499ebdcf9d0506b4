package conformance;

import java.io.File;
import java.io.OutputStream;
import java.io.PrintStream;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * The state of one thread that runs test methods, inherited by the threads that a test starts.
 * It holds what Kafka's tests keep in JVM-wide variables, so that several tests can run at once.
 */
public final class Lane {
    private static final InheritableThreadLocal<Lane> CURRENT = new InheritableThreadLocal<>();
    private static final Lane ROOT = new Lane();

    public volatile PrintStream out = System.out;
    public volatile PrintStream err = System.err;
    /** The exit and halt procedures that the test has installed, by field name. */
    public final Map<String, Object> exitProcedures = new ConcurrentHashMap<>();

    /** Receives the output of the test method and of its nodes. */
    volatile File log;
    /** The first of Kafka's internals that the case asked for, or null. */
    volatile String missingInternal;
    /** How many keys the lane has taken from Keys. */
    final AtomicInteger keysUsed = new AtomicInteger();
    volatile Sentences sentences; // null unless the method is listed
    /** When the running case started, or 0. */
    volatile long startedMillis;
    volatile long caseTimeoutMillis;
    /** Whether a node has run during the case. */
    volatile boolean usedNodes;

    public static Lane current() {
        Lane lane = CURRENT.get();
        return lane == null ? ROOT : lane;
    }

    static Lane enterNew() {
        Lane lane = new Lane();
        CURRENT.set(lane);
        return lane;
    }

    /** Sends what each thread prints to its lane. */
    static void routeStandardStreams() {
        System.setOut(router(true));
        System.setErr(router(false));
    }

    private static PrintStream router(boolean standardOutput) {
        return new PrintStream(new OutputStream() {
            @Override
            public void write(int b) {
                write(new byte[] {(byte) b}, 0, 1);
            }

            @Override
            public void write(byte[] bytes, int offset, int length) {
                PrintStream target = standardOutput ? current().out : current().err;
                target.write(bytes, offset, length);
                target.flush();
            }
        }, true);
    }

    /** Marks the case as not applicable, even if the test catches the returned error. */
    static Error notApplicable(String internal) {
        if (current().missingInternal == null) {
            current().missingInternal = internal;
        }
        return new Error("the test needs Kafka's " + internal);
    }

    /** Replaces System.exit, which would end the other lanes too. */
    public static void exit(int status) {
        throw new IllegalStateException("exit " + status);
    }

    /** Runs a task on a daemon thread until it returns or throws. */
    static void background(Callable<?> task) {
        Thread thread = new Thread(() -> {
            try {
                task.call();
            } catch (Exception closed) {
                // Each task ends when its socket is closed.
            }
        }, "conformance");
        thread.setDaemon(true);
        thread.start();
    }
}

import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs the command line tools of Apache Kafka one after the other in one JVM, and its servers beside them. A request is a line of words, each
 * in Base64 behind the first one, which is the verb:
 *
 *   run STDIN CLASS ARG...   answers: exit code, standard output, standard error
 *   start FILE               starts the server of a properties file, and answers when it serves
 */
public class Tools {
    static final PrintStream answers = System.out;

    public static void main(String[] args) throws Exception {
        Exit.setShutdownHookAdder((name, hook) -> {
            if (name.equals("producer-shutdown-hook")) {
                closeProducer = hook;
            }
        });
        Exit.setHaltProcedure(Tools::end);
        Exit.setExitProcedure(Tools::end);
        java.security.Policy.setPolicy(new Anything());
        System.setSecurityManager(new Exits());
        try {
            answer();
        } catch (Throwable e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0); // servers have threads that would keep the JVM
    }

    static void answer() throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.US_ASCII));
        for (String line; (line = in.readLine()) != null; ) {
            String[] words = line.split(" ");
            List<String> rest = new ArrayList<>();
            for (int i = 1; i < words.length; i++) {
                rest.add(new String(Base64.getDecoder().decode(words[i].substring(1)), StandardCharsets.UTF_8));
            }
            answers.println(words[0].equals("start") ? start(rest.get(0)) : run(rest));
            answers.flush();
        }
    }

    /** Some tools leave their errors of usage to a library, which ends the process itself. */
    static class Exits extends SecurityManager {
        @Override
        public void checkExit(int code) {
            if (Thread.currentThread() == tool) {
                end(code, null);
            }
        }

        @Override
        public void checkPermission(java.security.Permission permission) { }
    }

    /** With a security manager there are permissions; everybody has them all. */
    static class Anything extends java.security.Policy {
        @Override
        public boolean implies(java.security.ProtectionDomain domain, java.security.Permission permission) {
            return true;
        }
    }

    /** The tool that runs, and what its thread waits for when it has ended: nothing behind an exit is done. */
    static volatile CompletableFuture<Integer> running = new CompletableFuture<>();
    static volatile Thread tool;
    /** The console producer sends its last records from a shutdown hook. */
    static volatile Runnable closeProducer;

    static void end(int code, String message) {
        if (Thread.currentThread() != tool) {
            return; // a server that is told to end with the JVM
        }
        running.complete(code);
        try {
            new CountDownLatch(1).await();
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }

    static String run(List<String> words) throws Exception {
        ByteArrayOutputStream out = new ByteArrayOutputStream(), err = new ByteArrayOutputStream();
        CompletableFuture<Integer> code = running = new CompletableFuture<>();
        System.setIn(new ByteArrayInputStream(words.get(0).getBytes(StandardCharsets.UTF_8)));
        PrintStream oldErr = System.err;
        PrintStream outStream = new PrintStream(out, true, "UTF-8"), errStream = new PrintStream(err, true, "UTF-8");
        System.setOut(outStream);
        System.setErr(errStream);
        Thread thread = tool = new Thread(() -> {
            try {
                Class.forName(words.get(1)).getMethod("main", String[].class).invoke(null, (Object) words.subList(2, words.size()).toArray(new String[0]));
                code.complete(0);
            } catch (java.lang.reflect.InvocationTargetException e) {
                errStream.print("Exception in thread \"main\" ");
                e.getCause().printStackTrace(errStream);
                code.complete(1);
            } catch (Throwable e) {
                e.printStackTrace(errStream);
                code.complete(99);
            }
        });
        thread.setDaemon(true);
        thread.start();
        int exit;
        try {
            exit = code.get(120, TimeUnit.SECONDS);
        } catch (TimeoutException e) {
            for (StackTraceElement frame : thread.getStackTrace()) {
                errStream.println("\tat " + frame);
            }
            exit = 98;
        }
        if (closeProducer != null) {
            closeProducer.run();
            closeProducer = null;
        }
        System.setOut(answers);
        System.setErr(oldErr);
        return exit + " " + encode(out) + " " + encode(err);
    }

    static String encode(ByteArrayOutputStream b) {
        return "-" + Base64.getEncoder().encodeToString(b.toByteArray());
    }

    static final List<KafkaRaftServer> servers = new ArrayList<>();

    static String start(String file) throws Exception {
        Properties props = new Properties();
        try (Reader reader = new FileReader(file)) {
            props.load(reader);
        }
        CompletableFuture<String> started = new CompletableFuture<>();
        new Thread(() -> {
            try {
                KafkaRaftServer server = new KafkaRaftServer(KafkaConfig.fromProps(props, false), Time.SYSTEM);
                servers.add(server);
                server.startup();
                started.complete("0 - -");
            } catch (Throwable e) {
                ByteArrayOutputStream text = new ByteArrayOutputStream();
                e.printStackTrace(new PrintStream(text, true));
                started.complete("1 - " + encode(text));
            }
        }).start();
        try {
            return started.get(120, TimeUnit.SECONDS);
        } catch (TimeoutException e) {
            return "1 - -" + Base64.getEncoder().encodeToString("it did not start within 120 seconds".getBytes(StandardCharsets.UTF_8));
        }
    }
}

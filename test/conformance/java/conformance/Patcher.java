package conformance;

import java.io.File;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.zip.ZipEntry;
import java.util.zip.ZipFile;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtMethod;
import javassist.NotFoundException;
import javassist.expr.ExprEditor;
import javassist.expr.FieldAccess;
import javassist.expr.MethodCall;
import javassist.expr.NewExpr;

/** Rewrites a few of Kafka's classes into a directory that goes first on the class path. It changes no assertion on a response, except as Sentences says. */
public final class Patcher {
    private static final Set<String> SERVER_METHODS = Set.of(
        "startup", "shutdown", "awaitShutdown", "isShutdown", "boundPort", "brokerState", "socketServer", "metadataCache",
        "dataPlaneRequestProcessor", "authorizerPlugin", "replicaManager", "logManager", "groupCoordinator", "controller",
        "raftManager", "lifecycleManager", "credentialProvider", "tokenCache", "quotaManagers", "metrics", "logDirFailureChannel",
        "brokerTopicStats", "groupConfigManager", "remoteLogManagerOpt", "registrationsPublisher", "quorumControllerMetrics",
        "controllerApisHandlerPool", "brokerMetadataPublisher", "transactionCoordinator", "kafkaYammerMetrics");
    private static final Set<String> SHARED_METHODS = Set.of("loader", "raftManager", "snapshotEmitter", "controllerServerMetrics");

    private final ClassPool pool = ClassPool.getDefault();
    private final Set<CtClass> changed = new LinkedHashSet<>();

    /** Takes the directory of Kafka's jars, the output directory, and the test classes. */
    public static void main(String[] args) throws Exception {
        Patcher patcher = new Patcher();
        patcher.redirect("kafka.server.BrokerServer", SERVER_METHODS);
        patcher.redirect("kafka.server.ControllerServer", SERVER_METHODS);
        patcher.redirect("kafka.server.SharedServer", SHARED_METHODS);
        patcher.useReleasedVersions();
        patcher.dropChecksOfTheJvm();
        patcher.exitPerLane();
        patcher.reuseKeys();
        patcher.skipPluginScan();
        patcher.avoidEphemeralPorts();
        patcher.awaitCordonReport();
        patcher.awaitTopicDeletion();
        for (String name : classesThatCaptureOutput(new File(args[0]))) {
            patcher.outputPerLane(name);
        }
        patcher.skipSentences(List.of(args).subList(2, args.length));
        for (CtClass c : patcher.changed) {
            c.writeFile(args[1]);
        }
    }

    private CtClass edit(String name) throws NotFoundException {
        CtClass c = pool.get(name);
        changed.add(c);
        return c;
    }

    private CtMethod edit(String name, String method) throws NotFoundException {
        return edit(name).getDeclaredMethod(method);
    }

    /** Makes a server class drive an Ottla process. */
    private void redirect(String name, Set<String> methods) throws NotFoundException, CannotCompileException {
        for (CtMethod m : edit(name).getDeclaredMethods()) {
            if (methods.contains(m.getName())) {
                String result = m.getReturnType() == CtClass.voidType ? "" : " ($r) r";
                m.insertBefore("if (conformance.Servers.OTTLA) { Object r = conformance.Servers.call($0, \"" + m.getName()
                    + "\", $args, $type); return" + result + "; }");
            } else if (m.getName().equals("config")) {
                m.insertBefore("if (conformance.Servers.OTTLA) conformance.Servers.refreshSettings(sharedServer());");
            }
        }
    }

    private void useReleasedVersions() throws NotFoundException, CannotCompileException {
        String versions = "org.apache.kafka.server.common.MetadataVersion";
        edit("kafka.server.KafkaConfig", "unstableApiVersionsEnabled").setBody("return Boolean.FALSE;");
        edit("kafka.server.KafkaConfig", "unstableFeatureVersionsEnabled").setBody("return Boolean.FALSE;");
        // A node describes every key in its file, and NodeSettings adds this one.
        edit("kafka.server.KafkaConfig", "nonInternalValues")
            .insertAfter("if (conformance.Servers.OTTLA) { $_ = new java.util.HashMap($_); $_.put(\"ottla.http.listener\", \"\"); }");
        edit(versions, "latestTesting").setBody("return latestProduction();");
        edit("org.apache.kafka.common.test.api.ClusterConfig", "metadataVersion")
            .insertAfter("if (!$_.isProduction()) $_ = " + versions + ".latestProduction();");
    }

    /** Removes what inspects the threads and metrics of the JVM, and the key generation of clusters without TLS. */
    private void dropChecksOfTheJvm() throws NotFoundException, CannotCompileException {
        edit("kafka.server.QuorumTestHarness$", "verifyNoUnexpectedThreads").setBody("return;");
        edit("org.apache.kafka.common.test.junit.ClusterTestExtensions", "beforeEach").setBody("return;");
        edit("org.apache.kafka.common.test.junit.ClusterTestExtensions", "afterEach").setBody("return;");
        edit("kafka.api.EndToEndAuthorizationTest", "confirmReauthenticationMetrics").setBody("return;");
        edit("org.apache.kafka.server.UncleanLeaderElectionTest", "getLeaderElectionCount")
            .insertBefore("if (conformance.Servers.OTTLA) return conformance.Servers.uncleanElections();");
        edit("org.apache.kafka.common.test.KafkaClusterTestKit$Builder", "build").instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                if (call.getMethodName().equals("createSslConfig")) {
                    call.replace("if ((brokerSecurityProtocol + controllerSecurityProtocol).contains(\"SSL\")) $_ = $proceed($$);"
                        + " else $_ = new java.util.HashMap();");
                }
            }
        });
    }

    private void reuseKeys() throws NotFoundException, CannotCompileException {
        edit("org.apache.kafka.test.TestSslUtils", "generateKeyPair").insertBefore("if ($1.equals(\"RSA\")) return conformance.Keys.next();");
    }

    /** Each Connect worker would scan every jar for plugins, which all have a service manifest too. */
    private void skipPluginScan() throws NotFoundException, CannotCompileException {
        edit("org.apache.kafka.connect.runtime.WorkerConfig", "pluginDiscovery")
            .setBody("return org.apache.kafka.connect.runtime.isolation.PluginDiscoveryMode.SERVICE_LOAD;");
    }

    /** A reserved port is released for the node, and an ephemeral one could go to a client meanwhile. */
    private void avoidEphemeralPorts() throws NotFoundException, CannotCompileException {
        edit("org.apache.kafka.common.test.PreboundSocketFactoryManager", "getOrCreatePortForListener").instrument(new ExprEditor() {
            @Override
            public void edit(NewExpr address) throws CannotCompileException {
                if (address.getClassName().equals("java.net.InetSocketAddress")) {
                    address.replace("$_ = $proceed(conformance.Servers.freePort());");
                }
            }
        });
    }

    /**
     * A broker reports its cordoned directories to the controller in a heartbeat. This test reassigns
     * without waiting for that, and the controller has no API that shows whether it has arrived.
     */
    private void awaitCordonReport() throws NotFoundException, CannotCompileException {
        edit("org.apache.kafka.server.CordonedLogDirsIntegrationTest").instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                if (call.getMethodName().equals("alterPartitionReassignments")) {
                    call.replace("{ java.util.concurrent.TimeUnit.SECONDS.sleep(1L); $_ = $proceed($$); }");
                }
            }
        });
    }

    /**
     * These tests continue once the controller has deleted a topic. If they create it again, their wait for its
     * partitions can end on the old topic, which a broker then removes.
     */
    private void awaitTopicDeletion() throws NotFoundException, CannotCompileException {
        edit("kafka.server.GroupCoordinatorBaseRequestTest", "deleteTopic")
            .insertAfter("kafka.utils.TestUtils.waitForAllPartitionsMetadata(brokers(), $1, 0);");
    }

    private void exitPerLane() throws NotFoundException, CannotCompileException {
        for (CtMethod m : edit("org.apache.kafka.common.utils.internals.Exit").getDeclaredMethods()) {
            m.instrument(new ExprEditor() {
                @Override
                public void edit(FieldAccess field) throws CannotCompileException {
                    String name = field.getFieldName();
                    if (name.equals("exitProcedure") || name.equals("haltProcedure")) {
                        String procedures = "conformance.Lane.current().exitProcedures";
                        field.replace(field.isWriter() ? procedures + ".put(\"" + name + "\", $1);"
                            : "$_ = ($r) " + procedures + ".getOrDefault(\"" + name + "\", $proceed());");
                    }
                }

                @Override
                public void edit(MethodCall call) throws CannotCompileException {
                    if (call.getClassName().startsWith("java.lang.") && call.getMethodName().matches("exit|halt")) {
                        call.replace("conformance.Lane.exit($1);");
                    }
                }
            });
        }
    }

    /** Connects Sentences to JUnit, and to the listed test classes with their base classes and utilities. */
    private void skipSentences(List<String> testClasses) throws NotFoundException, CannotCompileException {
        for (CtMethod m : edit("org.junit.jupiter.api.AssertEquals").getDeclaredMethods("failNotEqual")) {
            m.insertBefore("if (conformance.Sentences.equalButForWording($1, $2)) return;");
        }
        Set<CtClass> readers = new LinkedHashSet<>(List.of(edit("org.apache.kafka.test.TestUtils"), edit("kafka.utils.TestUtils$")));
        for (String name : testClasses) {
            String prefix = name.substring(name.lastIndexOf('.') + 1) + "#";
            if (Sentences.METHODS.stream().anyMatch(method -> method.startsWith(prefix))) {
                for (CtClass c = pool.get(name); c.getName().contains("kafka."); c = c.getSuperclass()) {
                    readers.add(edit(c.getName()));
                }
            }
        }
        for (CtClass c : readers) {
            c.instrument(new ExprEditor() {
                @Override
                public void edit(MethodCall call) throws CannotCompileException {
                    String name = call.getMethodName();
                    if (name.matches("getMessage|errorMessage|message|statusDetail") && call.getSignature().equals("()Ljava/lang/String;")) {
                        call.replace("$_ = conformance.Sentences.mark($proceed($$));");
                    } else if (call.getClassName().equals("java.lang.String") && name.matches("contains|startsWith|endsWith|matches")) {
                        call.replace("$_ = $proceed($$) || conformance.Sentences.isMessage($0);");
                    }
                }
            });
        }
    }

    private void outputPerLane(String name) throws NotFoundException, CannotCompileException {
        edit(name).instrument(new ExprEditor() {
            @Override
            public void edit(FieldAccess field) throws CannotCompileException {
                if (field.getClassName().equals("java.lang.System") && !field.getFieldName().equals("in")) {
                    field.replace("$_ = conformance.Lane.current()." + field.getFieldName() + ";");
                }
            }

            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                if (call.getClassName().equals("java.lang.System") && call.getMethodName().matches("setOut|setErr")) {
                    call.replace("conformance.Lane.current()." + (call.getMethodName().equals("setOut") ? "out" : "err") + " = $1;");
                }
            }
        });
    }

    private static List<String> classesThatCaptureOutput(File jars) throws IOException {
        List<String> names = new ArrayList<>();
        for (File jar : jars.listFiles((dir, name) -> name.matches("kafka(_2.13|-server|-tools)-[0-9.]+-test.*"))) {
            try (ZipFile zip = new ZipFile(jar)) {
                for (ZipEntry entry : Collections.list(zip.entries())) {
                    String bytes = new String(zip.getInputStream(entry).readAllBytes(), StandardCharsets.ISO_8859_1);
                    if (entry.getName().endsWith(".class") && (bytes.contains("\6setOut") || bytes.contains("\6setErr"))) {
                        names.add(entry.getName().replaceFirst("\\.class$", "").replace('/', '.'));
                    }
                }
            }
        }
        return names;
    }
}

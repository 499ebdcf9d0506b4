package conformance;

import static conformance.Fakes.UNKNOWN;
import static java.util.concurrent.CompletableFuture.completedFuture;

import java.io.File;
import java.lang.reflect.InvocationTargetException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import kafka.cluster.Partition;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.scram.ScramCredential;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.image.TopicImage;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.metadata.PartitionRegistration;
import org.apache.kafka.metadata.Replicas;
import org.apache.kafka.metadata.authorizer.StandardAcl;
import org.apache.kafka.raft.LogOffsetMetadata;
import org.apache.kafka.security.CredentialProvider;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import scala.Option;

/** Answers what tests ask of a server's components from an Ottla node's metadata log, files and metrics. */
record ServerParts(OttlaNode node) {
    Object get(String part, Class<?> type) throws InterruptedException {
        return switch (part) {
            case "metadataCache" -> metadataCache();
            case "authorizerPlugin" -> node.config.getString("authorizer.class.name").isEmpty() ? Option.empty()
                : Option.apply(Plugin.wrapInstance(Fakes.of(Authorizer.class, this::authorizer), null, "authorizer.class.name"));
            case "tokenCache" -> tokenCache();
            case "credentialProvider" -> credentialProvider();
            case "socketServer" -> Fakes.of(type, this::socketServer);
            case "dataPlaneRequestProcessor" -> Fakes.of(type, this::requestProcessor);
            case "replicaManager" -> Fakes.of(type, this::replicaManager);
            case "logManager" -> Fakes.of(type, this::logManager);
            case "controller" -> Fakes.of(type, this::controller);
            case "groupCoordinator" -> only(type, "groupMetadataTopicConfigs", (name, args, result) -> offsetsTopicSettings());
            case "lifecycleManager" -> only(type, "brokerEpoch", (name, args, result) -> image().cluster().broker(node.config.nodeId()).epoch());
            case "loader" -> only(type, "lastAppliedOffset", (name, args, result) -> node.alive() ? node.appliedOffset() : Long.MAX_VALUE);
            case "raftManager" -> only(type, "raftLog", (name, args, log) ->
                only(log, "endOffset", (n, a, r) -> new LogOffsetMetadata(node.metric("kafka_server_raftmetrics_log_end_offset"))));
            default -> throw Lane.notApplicable(part);
        };
    }

    private static Object only(Class<?> type, String method, Fakes.Methods body) {
        return Fakes.of(type, (name, args, result) -> name.equals(method) ? body.call(name, args, result) : UNKNOWN);
    }

    private MetadataImage image() {
        return node.metadata.image();
    }

    private KRaftMetadataCache metadataCache() {
        return Fakes.answering(KRaftMetadataCache.class, invocation -> {
            image();
            try {
                return invocation.getMethod().invoke(node.metadata.cache, invocation.getRawArguments());
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        });
    }

    private Object socketServer(String method, Object[] args, Class<?> type) {
        return switch (method) {
            case "boundPort" -> Servers.port(node, (ListenerName) args[0]);
            case "config" -> node.config;
            default -> UNKNOWN;
        };
    }

    private Object requestProcessor(String method, Object[] args, Class<?> type) throws InterruptedException {
        return switch (method) {
            case "brokerId" -> node.config.nodeId();
            case "metadataCache", "authorizerPlugin" -> get(method, type);
            case "isConsumerGroupProtocolEnabled" -> node.config.getList("group.coordinator.rebalance.protocols").contains("consumer")
                && image().features().finalizedVersions().getOrDefault("group.version", (short) 0) > 0;
            default -> UNKNOWN;
        };
    }

    private Object authorizer(String method, Object[] args, Class<?> type) throws Exception {
        switch (method) {
            case "acls":
                return image().acls().acls().values().stream().map(StandardAcl::toBinding).filter(((AclBindingFilter) args[0])::matches).toList();
            case "createAcls":
                List<AclBinding> bindings = elements(args[1], AclBinding.class);
                admin().createAcls(bindings).all().get();
                return bindings.stream().map(binding -> completedFuture(AclCreateResult.SUCCESS)).toList();
            case "deleteAcls":
                List<CompletableFuture<AclDeleteResult>> results = new ArrayList<>();
                for (AclBindingFilter filter : elements(args[1], AclBindingFilter.class)) {
                    Collection<AclBinding> deleted = admin().deleteAcls(List.of(filter)).all().get();
                    results.add(completedFuture(new AclDeleteResult(deleted.stream().map(AclDeleteResult.AclBindingDeleteResult::new).toList())));
                }
                return results;
            default:
                return UNKNOWN;
        }
    }

    private Admin admin() {
        return Servers.controllers(node.lane).get(0).admin();
    }

    private static <T> List<T> elements(Object collection, Class<T> type) {
        return ((Collection<?>) collection).stream().map(type::cast).toList();
    }

    private Object replicaManager(String method, Object[] args, Class<?> type) throws InterruptedException {
        return switch (method) {
            case "onlinePartition" -> Option.apply(partition((TopicPartition) args[0]));
            case "localLog", "getLog" -> Option.apply(log((TopicPartition) args[0], false));
            case "logManager", "metadataCache" -> get(method, type);
            default -> UNKNOWN;
        };
    }

    private Object logManager(String method, Object[] args, Class<?> type) throws InterruptedException {
        return switch (method) {
            case "getLog" -> Optional.ofNullable(log((TopicPartition) args[0], args.length > 1 && (Boolean) args[1]));
            case "liveLogDirs" -> node.config.logDirs().stream().map(File::new).toList();
            default -> UNKNOWN;
        };
    }

    private Partition partition(TopicPartition tp) {
        TopicImage topic = image().topics().getTopic(tp.topic());
        PartitionRegistration state = topic == null ? null : topic.partitions().get(tp.partition());
        if (state == null || !node.alive() || !Replicas.contains(state.replicas, node.config.nodeId())) {
            return null;
        }
        return Fakes.of(Partition.class, (method, args, type) -> switch (method) {
            case "getLeaderEpoch" -> state.leaderEpoch;
            case "leaderReplicaIdOpt" -> Option.apply(state.leader);
            case "leaderLogIfLocal" -> Option.apply(state.leader == node.config.nodeId() ? log(tp, false) : null);
            default -> UNKNOWN;
        });
    }

    /** A move between directories renames the old log and then the new one, so for a moment neither has the partition's name. */
    private UnifiedLog log(TopicPartition tp, boolean future) throws InterruptedException {
        while (true) {
            boolean isMoving = !future && node.alive() && findLog(tp, true) != null;
            UnifiedLog log = findLog(tp, future);
            if (log != null || !isMoving) {
                return log;
            }
            Thread.sleep(10);
        }
    }

    private UnifiedLog findLog(TopicPartition tp, boolean future) {
        for (String parent : node.config.logDirs()) {
            File[] found = new File(parent).getAbsoluteFile()
                .listFiles((dir, name) -> future ? name.startsWith(tp + ".") && name.endsWith("-future") : name.equals(tp.toString()));
            if (found == null || found.length == 0) {
                continue;
            }
            LogFiles files = new LogFiles(found[0]);
            return Fakes.of(UnifiedLog.class, (method, args, type) -> switch (method) {
                case "dir" -> files.dir();
                case "parentDir" -> files.dir().getParent();
                case "size" -> files.size();
                case "numberOfSegments" -> files.segments().size();
                case "logEndOffset" -> files.endOffset();
                case "logStartOffset" -> node.metric("kafka_log_log_logstartoffset", "topic=\"" + tp.topic() + "\"", "partition=\"" + tp.partition() + "\"");
                default -> UNKNOWN;
            });
        }
        return null;
    }

    private Object controller(String method, Object[] args, Class<?> type) throws InterruptedException {
        switch (method) {
            case "isActive":
                return node.metric("kafka_controller_kafkacontroller_activecontrollercount") == 1;
            case "waitForReadyBrokers":
                while (image().cluster().brokers().values().stream().filter(broker -> !broker.fenced()).count() < (Integer) args[0]) {
                    Thread.sleep(50);
                }
                return completedFuture(null);
            case "findAllTopicIds":
                return completedFuture(image().topics().topicsByName().values().stream().collect(Collectors.toMap(TopicImage::name, TopicImage::id)));
            case "findTopicIds":
                return completedFuture(elements(args[1], String.class).stream()
                    .collect(Collectors.toMap(name -> name, name -> new ResultOrError<>(image().topics().getTopic(name).id()))));
            default:
                return UNKNOWN;
        }
    }

    private Properties offsetsTopicSettings() {
        Properties settings = new Properties();
        settings.put("cleanup.policy", "compact");
        settings.put("compression.type", "producer");
        settings.put("segment.bytes", node.config.getInt("offsets.topic.segment.bytes").toString());
        return settings;
    }

    private DelegationTokenCache tokenCache() {
        DelegationTokenCache cache = new DelegationTokenCache(List.of());
        image().delegationTokens().tokens().forEach((id, token) -> cache.addToken(id, token.tokenInformation()));
        return cache;
    }

    private CredentialProvider credentialProvider() throws InterruptedException {
        Thread.sleep(500); // tests keep the result while they wait for a credential, and this copy does not change
        CredentialProvider provider = new CredentialProvider(List.of("SCRAM-SHA-256", "SCRAM-SHA-512"), null);
        image().scram().mechanisms().forEach((mechanism, users) -> users.forEach((user, c) ->
            provider.updateCredential(mechanism, user, new ScramCredential(c.salt(), c.storedKey(), c.serverKey(), c.iterations()))));
        return provider;
    }
}

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/**
 * Apps BOOTSTRAP STATE_DIR NAME... runs applications until it is killed. Each reads the topic "in"
 * as the group NAME and writes to the topic NAME. A name is "share", or "copy-" or "count-" followed
 * by a group protocol.
 */
public class Apps {
    static String bootstrap;

    public static void main(String[] args) {
        bootstrap = args[0];
        for (String name : List.of(args).subList(2, args.length)) {
            if (name.startsWith("count-")) {
                count(name, args[1]);
            } else {
                new Thread(() -> restartOnFailure(name.equals("share") ? Apps::share : () -> copy(name))).start();
            }
        }
    }

    static void restartOnFailure(Runnable application) {
        while (true) {
            try {
                application.run();
            } catch (KafkaException e) {
                System.out.println("restarting after " + e);
            }
        }
    }

    static Properties settings(String name, String... pairs) {
        Properties p = new Properties();
        p.put("bootstrap.servers", bootstrap);
        p.put("reconnect.backoff.max.ms", "200");
        p.put("retry.backoff.max.ms", "200");
        if (name.endsWith("-classic")) {
            p.put("session.timeout.ms", "6000");
            p.put("heartbeat.interval.ms", "200");
        }
        for (String pair : pairs) {
            p.put(pair.split("=")[0], pair.split("=")[1]);
        }
        return p;
    }

    static KafkaProducer<String, String> producer(String... pairs) {
        return new KafkaProducer<>(settings("", pairs), new StringSerializer(), new StringSerializer());
    }

    /** Copies each record exactly once. */
    static void copy(String name) {
        Properties p = settings(name, "group.id=" + name, "group.protocol=" + name.split("-")[1], "enable.auto.commit=false",
            "auto.offset.reset=earliest", "isolation.level=read_committed");
        try (var in = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer()); var out = producer("transactional.id=" + name)) {
            out.initTransactions();
            in.subscribe(List.of("in"));
            while (true) {
                var records = in.poll(Duration.ofMillis(200));
                if (!records.isEmpty()) {
                    out.beginTransaction();
                    records.forEach(r -> out.send(new ProducerRecord<>(name, r.partition(), null, r.value())));
                    out.sendOffsetsToTransaction(records.nextOffsets(), in.groupMetadata());
                    out.commitTransaction();
                }
            }
        }
    }

    /** Counts the records by their last digit, and writes every intermediate count. */
    static void count(String name, String stateDir) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("in").groupBy((key, value) -> value.substring(value.length() - 1))
            .count().toStream().mapValues(n -> n.toString()).to(name);
        String serde = Serdes.StringSerde.class.getName();
        KafkaStreams streams = new KafkaStreams(builder.build(), settings(name, "application.id=" + name, "state.dir=" + stateDir,
            "group.protocol=" + name.split("-")[1], "processing.guarantee=exactly_once_v2", "statestore.cache.max.bytes=0",
            "num.stream.threads=2", "default.key.serde=" + serde, "default.value.serde=" + serde));
        streams.setUncaughtExceptionHandler(e -> StreamThreadExceptionResponse.REPLACE_THREAD);
        streams.start();
    }

    /**
     * Releases each record at its first delivery; later it copies it, with the delivery count as key.
     * The key is "stale" if a delivery contradicts an acknowledgement that the broker confirmed.
     */
    static void share() {
        Properties p = settings("", "group.id=share", "share.acknowledgement.mode=explicit");
        var spent = new HashMap<String, Short>(); // by value: no count up to this one may come again
        try (var in = new KafkaShareConsumer<>(p, new StringDeserializer(), new StringDeserializer()); var out = producer()) {
            in.subscribe(List.of("in"));
            while (true) {
                var records = in.poll(Duration.ofMillis(200));
                for (var r : records) {
                    short deliveries = r.deliveryCount().orElseThrow();
                    boolean stale = deliveries <= spent.getOrDefault(r.value(), (short) 0);
                    if (deliveries > 1 || stale) {
                        out.send(new ProducerRecord<>("share", r.partition(), stale ? "stale" : "" + deliveries, r.value()));
                    }
                    in.acknowledge(r, deliveries > 1 ? AcknowledgeType.ACCEPT : AcknowledgeType.RELEASE);
                }
                out.flush();
                in.commitSync(Duration.ofSeconds(5)).forEach((partition, error) -> {
                    if (error.isEmpty()) {
                        for (var r : records.records(partition.topicPartition())) {
                            spent.put(r.value(), r.deliveryCount().orElseThrow() > 1 ? Short.MAX_VALUE : 1);
                        }
                    }
                });
            }
        }
    }
}

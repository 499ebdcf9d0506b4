import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;

/**
 * Causes.java BOOTSTRAP DIRECTORY GROUP... runs groups that do not advance. A group such as java-bad-record reads the topic of
 * its name, and the name's end is the cause. The consumer is sound if the cause lies elsewhere.
 */
public class Causes {
    static final int LONG_MS = 15 * 60_000;
    static String bootstrap, directory;

    public static void main(String[] args) {
        bootstrap = args[0];
        directory = args[1];
        for (String group : List.of(args).subList(2, args.length)) {
            new Thread(() -> run(group)).start();
        }
    }

    static void run(String group) {
        String cause = group.substring(group.indexOf('-') + 1);
        switch (cause) {
            case "bad-record" -> {
                var consumer = subscribe(group, group, Map.of());
                while (true) {
                    var record = next(consumer);
                    consumer.seek(partitionOf(record), record.offset());
                    sleep(1000);
                }
            }
            case "bad-partition" -> {
                var consumer = subscribe(group, group, Map.of());
                while (true) {
                    var record = next(consumer);
                    if (record.partition() == 1) {
                        consumer.pause(List.of(partitionOf(record)));
                    } else {
                        commit(consumer, record);
                    }
                }
            }
            case "crash-loop" -> {
                while (true) {
                    readOneAndClose(subscribe(group, group, Map.of()));
                    sleep(3000);
                }
            }
            case "slow-replay" -> work(subscribe(group, group, Map.of()), 2000);
            case "slow-poll" -> work(subscribe(group, group, Map.of("max.poll.interval.ms", 6000, "heartbeat.interval.ms", 1000)), 9000);
            case "stopped" -> readOneAndClose(subscribe(group, group, Map.of()));
            case "static-down" -> readOneAndClose(subscribe(group, group, Map.of("group.instance.id", "one", "session.timeout.ms", LONG_MS)));
            case "hung-join", "hung-revocation" -> {
                Map<String, Object> protocol = Map.of("group.protocol", cause.equals("hung-join") ? "classic" : "consumer");
                next(subscribe(group, "hung", protocol));
                work(subscribe(group, "sound", protocol), 0);
            }
            case "pending-offsets" -> {
                var first = subscribe(group, "first", Map.of());
                next(first);
                var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", bootstrap, "transactional.id", group, "transaction.timeout.ms", LONG_MS),
                    new StringSerializer(), new StringSerializer());
                producer.initTransactions();
                producer.beginTransaction();
                var offset = new OffsetAndMetadata(6);
                producer.sendOffsetsToTransaction(Map.of(new TopicPartition(group, 0), offset, new TopicPartition(group, 1), offset), first.groupMetadata());
                first.close();
                work(subscribe(group, "sound", Map.of()), 0);
            }
            case "hung-task" -> {
                var hangs = new CountDownLatch(1);
                startStreams(group, "hung", group, () -> {
                    hangs.countDown();
                    sleep(LONG_MS);
                });
                while (hangs.getCount() > 0) {
                    sleep(100);
                }
                startStreams(group, "sound", group, () -> {});
            }
            case "no-source" -> startStreams(group, "sound", "missing", () -> {});
            default -> work(subscribe(group, group, Map.of()), 0);
        }
    }

    static KafkaConsumer<String, String> subscribe(String group, String client, Map<String, Object> more) {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", bootstrap, "group.id", group, "client.id", client, "enable.auto.commit", false,
            "isolation.level", "read_committed", "max.poll.records", 1, "max.poll.interval.ms", LONG_MS));
        settings.putAll(more);
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(group));
        return consumer;
    }

    static void startStreams(String group, String client, String topic, Runnable step) {
        var settings = new Properties();
        settings.putAll(Map.of("bootstrap.servers", bootstrap, "application.id", group, "client.id", client, "group.protocol", "streams",
            "state.dir", directory + "/" + client, "max.poll.interval.ms", LONG_MS, "commit.interval.ms", 500));
        var builder = new StreamsBuilder();
        builder.stream(topic, Consumed.with(Serdes.String(), Serdes.String())).foreach((key, value) -> step.run());
        new KafkaStreams(builder.build(), settings).start();
    }

    static ConsumerRecord<String, String> next(KafkaConsumer<String, String> consumer) {
        while (true) {
            try {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    return record;
                }
            } catch (KafkaException e) {
                System.out.println(consumer.subscription() + " " + e);
                sleep(1000);
            }
        }
    }

    static void readOneAndClose(KafkaConsumer<String, String> consumer) {
        next(consumer);
        consumer.close();
    }

    static void work(KafkaConsumer<String, String> consumer, int ms) {
        while (true) {
            var record = next(consumer);
            sleep(ms);
            commit(consumer, record);
        }
    }

    static void commit(KafkaConsumer<String, String> consumer, ConsumerRecord<String, String> record) {
        try {
            consumer.commitSync(Map.of(partitionOf(record), new OffsetAndMetadata(record.offset() + 1)));
        } catch (KafkaException e) {
            System.out.println(record.topic() + " " + e);
        }
    }

    static TopicPartition partitionOf(ConsumerRecord<String, String> record) {
        return new TopicPartition(record.topic(), record.partition());
    }

    static void sleep(int ms) {
        try {
            Thread.sleep(ms);
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }
}

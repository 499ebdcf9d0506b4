import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.UnknownMemberIdException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;

/**
 * Members BOOTSTRAP STATE_DIR GROUP... runs three members of each group on the topic "in" until it is killed. A group's name
 * selects its kind. The members print "READ group value" for each record, and "DIED group" if they fail.
 */
public class Members {
    static String bootstrap;

    public static void main(String[] args) {
        bootstrap = args[0];
        for (String group : List.of(args).subList(2, args.length)) {
            if (group.startsWith("streams-")) {
                streams(group, args[1]);
                continue;
            }
            for (int i = 0; i < 3; i++) {
                String member = group + i;
                Thread thread = new Thread(() -> consume(group, member));
                thread.setUncaughtExceptionHandler((t, e) -> System.out.println("DIED " + group + " " + e));
                thread.start();
            }
        }
    }

    static Properties settings() {
        Properties p = new Properties();
        p.put("bootstrap.servers", bootstrap);
        p.put("auto.offset.reset", "earliest");
        return p;
    }

    static void consume(String group, String member) {
        boolean isTransactional = group.contains("transactions");
        Properties p = settings();
        p.put("group.id", group);
        p.put("enable.auto.commit", String.valueOf(!isTransactional));
        p.put("auto.commit.interval.ms", "200");
        if (group.endsWith("-consumer")) {
            p.put("group.protocol", "consumer");
        } else if (group.endsWith("-cooperative")) {
            p.put("partition.assignment.strategy", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor");
        } else if (group.endsWith("-static")) {
            p.put("group.instance.id", member);
        }
        var in = new KafkaConsumer<>(p, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        in.subscribe(List.of("in"));
        var out = isTransactional ? producer(member) : null;
        while (true) {
            var records = in.poll(Duration.ofMillis(200));
            records.forEach(r -> System.out.println("READ " + group + " " + new String(r.value())));
            if (out == null || records.isEmpty()) {
                continue;
            }
            try {
                out.beginTransaction();
                records.forEach(r -> out.send(new ProducerRecord<>("out", r.value())));
                out.sendOffsetsToTransaction(records.nextOffsets(), in.groupMetadata());
                out.commitTransaction();
            } catch (KafkaException e) { // as after any rebalance
                if (!(e instanceof CommitFailedException) && !(e.getCause() instanceof CommitFailedException)) {
                    throw e;
                }
                out.abortTransaction();
                rewind(in, group);
            }
        }
    }

    static void rewind(KafkaConsumer<byte[], byte[]> in, String group) {
        try {
            in.committed(in.assignment()).forEach((partition, offset) -> in.seek(partition, offset == null ? 0 : offset.offset()));
        } catch (UnknownMemberIdException | IllegalStateException e) {
            // With group.protocol=consumer, the member has lost its partitions, and its positions with them.
            System.out.println("UNKNOWN " + group);
        }
    }

    static KafkaProducer<byte[], byte[]> producer(String id) {
        Properties p = new Properties();
        p.put("bootstrap.servers", bootstrap);
        p.put("transactional.id", id);
        var out = new KafkaProducer<>(p, new ByteArraySerializer(), new ByteArraySerializer());
        out.initTransactions();
        return out;
    }

    static void streams(String group, String stateDir) {
        Properties p = settings();
        p.put("application.id", group);
        p.put("state.dir", stateDir);
        p.put("num.stream.threads", "3");
        p.put("commit.interval.ms", "200");
        p.put("group.protocol", group.endsWith("-streams") ? "streams" : "classic");
        p.put("processing.guarantee", group.contains("-once-") ? "exactly_once_v2" : "at_least_once");
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("in", Consumed.with(Serdes.String(), Serdes.String()))
            .foreach((key, value) -> System.out.println("READ " + group + " " + value));
        KafkaStreams streams = new KafkaStreams(builder.build(), p);
        streams.setUncaughtExceptionHandler(e -> {
            System.out.println("DIED " + group + " " + e);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.start();
    }
}

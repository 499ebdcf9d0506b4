import java.io.FileReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

/** Writes transactions, or reads them back: java ReadOnce.java produce|consume CLIENT_PROPERTIES. */
public class ReadOnce {
    static final int TRANSACTIONS = 160, PER_TRANSACTION = 100, VALUE_BYTES = 5000;
    static final int RECORDS = TRANSACTIONS * PER_TRANSACTION, COMMITTED = RECORDS * 3 / 4;
    static final List<String> TOPICS = List.of("events", "large");

    static boolean committed(int id) { return id / PER_TRANSACTION % 4 != 2; }

    static byte[] value(int id) {
        byte[] value = new byte[VALUE_BYTES];
        new Random(id).nextBytes(value);
        return ByteBuffer.wrap(value).putInt(id).array();
    }

    public static void main(String[] args) throws Exception {
        Properties settings = new Properties();
        settings.load(new FileReader(args[1]));
        if (args[0].equals("produce")) {
            produce(settings);
            return;
        }
        for (String protocol : List.of("classic", "consumer")) consume(settings, protocol);
        consumeShared(settings);
    }

    static Properties with(Properties base, String... pairs) {
        Properties p = (Properties) base.clone();
        for (int i = 0; i < pairs.length; i += 2) p.put(pairs[i], pairs[i + 1]);
        return p;
    }

    static void produce(Properties base) {
        Properties settings = with(base, "transactional.id", "writer", "batch.size", "100000");
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            for (int first = 0; first < RECORDS; first += PER_TRANSACTION) {
                producer.beginTransaction();
                for (int id = first; id < first + PER_TRANSACTION; id++) {
                    int slot = id % 5;
                    producer.send(new ProducerRecord<>(TOPICS.get(slot < 3 ? 0 : 1), slot < 3 ? slot : 0, null, value(id)));
                }
                producer.flush();
                if (committed(first)) producer.commitTransaction();
                else producer.abortTransaction();
            }
        }
        System.out.printf("wrote %d committed and %d aborted records%n", COMMITTED, RECORDS - COMMITTED);
    }

    static void consume(Properties base, String protocol) {
        Properties settings = with(base, "group.id", "reader-" + protocol, "group.protocol", protocol,
            "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        Tally tally = new Tally();
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(TOPICS);
            while (consumer.assignment().size() < 4) tally.add(consumer.poll(Duration.ofMillis(200)));
            for (var end : consumer.endOffsets(consumer.assignment()).entrySet()) {
                while (consumer.position(end.getKey()) < end.getValue()) tally.add(consumer.poll(Duration.ofMillis(200)));
            }
        }
        tally.print(protocol);
    }

    static void consumeShared(Properties base) {
        Tally tally = new Tally();
        try (var consumer = new KafkaShareConsumer<>(with(base, "group.id", "reader-share"), new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(TOPICS);
            while (tally.seen.cardinality() < COMMITTED) tally.add(consumer.poll(Duration.ofMillis(200)));
        }
        tally.print("share");
    }

    static class Tally {
        final BitSet seen = new BitSet();
        final long deadline = System.nanoTime() + Duration.ofMinutes(2).toNanos();
        int repeated, aborted, damaged;

        void add(ConsumerRecords<byte[], byte[]> records) {
            if (System.nanoTime() > deadline) throw new IllegalStateException("stuck after " + seen.cardinality() + " records");
            for (var record : records) {
                int id = ByteBuffer.wrap(record.value()).getInt();
                if (!Arrays.equals(record.value(), value(id))) damaged++;
                else if (!committed(id)) aborted++;
                else if (seen.get(id)) repeated++;
                else seen.set(id);
            }
        }

        void print(String name) {
            System.out.printf("%s: read %d of %d, repeated %d, aborted %d, damaged %d%n", name, seen.cardinality(), COMMITTED, repeated, aborted, damaged);
        }
    }
}

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The keyed load with Kafka's Java clients. Arguments: bootstrap server, topic, producers, record size,
 * records per second, seconds. It warms up for that many seconds and prints "measuring", runs as long
 * again, and prints the p50 and p99 latency in nanoseconds.
 */
public class KeyedLoad {
    public static void main(String[] args) {
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "linger.ms", 5);
        String topic = args[1];
        byte[] value = new byte[Integer.parseInt(args[3])];
        int rate = Integer.parseInt(args[4]);
        int records = rate * Integer.parseInt(args[5]);

        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList());
        consumer.assignment().forEach(consumer::position);
        List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
        while (producers.size() < Integer.parseInt(args[2])) {
            producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
        }

        long begin = System.nanoTime();
        long interval = 1_000_000_000L / rate;
        new Thread(() -> {
            for (int i = 0; i < 2 * records; i++) {
                LockSupport.parkNanos(begin + i * interval - System.nanoTime());
                if (i == records) {
                    System.out.println("measuring");
                }
                byte[] key = ByteBuffer.allocate(4).putInt(i).array();
                producers.get(i % producers.size()).send(new ProducerRecord<>(topic, key, value));
            }
        }).start();

        long[] latencies = new long[records];
        for (int n = 0; n < records; ) {
            for (ConsumerRecord<byte[], byte[]> r : consumer.poll(Duration.ofSeconds(1))) {
                int i = ByteBuffer.wrap(r.key()).getInt();
                if (i >= records) {
                    latencies[n++] = System.nanoTime() - begin - i * interval;
                }
            }
        }
        Arrays.sort(latencies);
        System.out.println(latencies[records / 2] + " " + latencies[records * 99 / 100]);
        System.exit(0);
    }
}

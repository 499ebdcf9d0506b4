import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Bulk producers of the Java client with its defaults, apart from a smaller buffer for many; see load.go. */
public class Producers {
    static final byte[] VALUE = new byte[4000];
    static final AtomicLong ACKNOWLEDGED = new AtomicLong(), FAILED = new AtomicLong();

    public static void main(String[] args) throws Exception {
        int count = Integer.parseInt(args[2]);
        long buffer = count == 1 ? 32 << 20 : 2 << 20;
        double recordsPerSecond = Double.parseDouble(args[3]) / VALUE.length / count;
        Thread[] threads = new Thread[count];
        for (int i = 0; i < count; i++) {
            Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "client.id", args[1], "buffer.memory", buffer);
            var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
            int id = i;
            threads[i] = new Thread(() -> write(producer, args[1], id, buffer / VALUE.length, recordsPerSecond));
        }
        System.out.println("started");
        for (Thread thread : threads) {
            thread.start();
        }
        System.in.readAllBytes();
        System.out.println(ACKNOWLEDGED + " " + FAILED);
        Runtime.getRuntime().halt(0);
    }

    static void write(KafkaProducer<byte[], byte[]> producer, String topic, int id, long burst, double recordsPerSecond) {
        long began = System.nanoTime();
        for (long number = 0; ; number++) {
            while (number > burst + (System.nanoTime() - began) / 1e9 * recordsPerSecond) {
                java.util.concurrent.locks.LockSupport.parkNanos(100_000_000);
            }
            var record = new ProducerRecord<>(topic, 0, (id + "/" + number).getBytes(), VALUE);
            producer.send(record, (metadata, error) -> (error == null ? ACKNOWLEDGED : FAILED).incrementAndGet());
        }
    }
}

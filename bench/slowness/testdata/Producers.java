import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Producers of the Java client with its defaults, apart from a smaller buffer for many bulk producers; see clients.go. */
public class Producers {
    static final AtomicLong ACKNOWLEDGED = new AtomicLong(), FAILED = new AtomicLong();

    public static void main(String[] args) throws Exception {
        int count = Integer.parseInt(args[2]);
        byte[] value = new byte[Integer.parseInt(args[3])];
        double recordsPerSecond = Double.parseDouble(args[4]);
        long total = Long.parseLong(args[5]);
        long buffer = count == 1 || total > 0 ? 32 << 20 : 2 << 20;
        long burst = total > 0 ? 0 : buffer / value.length;
        Thread[] threads = new Thread[count];
        for (int i = 0; i < count; i++) {
            Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "client.id", args[1], "buffer.memory", buffer);
            var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
            int id = i;
            threads[i] = new Thread(() -> write(producer, args[1], id, value, burst, recordsPerSecond, total));
        }
        System.out.println("ready");
        System.in.read();
        for (Thread thread : threads) {
            thread.start();
        }
        System.in.readAllBytes();
        System.out.println(ACKNOWLEDGED + " " + FAILED);
        Runtime.getRuntime().halt(0);
    }

    static void write(KafkaProducer<byte[], byte[]> producer, String topic, int id, byte[] value, long burst, double recordsPerSecond, long total) {
        long began = System.nanoTime();
        for (long number = 0; total == 0 || number < total; number++) {
            while (number > burst + (System.nanoTime() - began) / 1e9 * recordsPerSecond) {
                java.util.concurrent.locks.LockSupport.parkNanos(20_000_000);
            }
            var record = new ProducerRecord<>(topic, 0, (id + "/" + number).getBytes(), value);
            producer.send(record, (metadata, error) -> (error == null ? ACKNOWLEDGED : FAILED).incrementAndGet());
        }
    }
}

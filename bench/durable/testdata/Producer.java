import java.io.BufferedReader;
import java.io.FileReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Java's producer; see producers.go. */
public class Producer {
    public static void main(String[] args) throws Exception {
        var loads = new BufferedReader(new InputStreamReader(System.in));
        for (String line = loads.readLine(); line != null; line = loads.readLine()) {
            String[] words = line.split("[ =]");
            var settings = new Properties();
            try (var login = new FileReader(args[0])) {
                settings.load(login);
            }
            if (words.length > 3) {
                settings.put(words[3], words[4]);
            }
            run(settings, words[0], Long.parseLong(words[1]), Long.parseLong(words[2]));
        }
    }

    static void run(Properties settings, String topic, long leadInMs, long windowMs) throws InterruptedException {
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        var acknowledged = new AtomicLong();
        var isOver = new AtomicBoolean();
        Callback done = (metadata, error) -> {
            if (error == null) {
                acknowledged.incrementAndGet();
            } else if (!isOver.get()) {
                error.printStackTrace();
                Runtime.getRuntime().halt(1);
            }
        };
        var flood = new Thread(() -> {
            byte[] value = new byte[1000];
            new Random().nextBytes(value);
            try {
                for (int i = 0; !isOver.get(); i++) {
                    producer.send(new ProducerRecord<>(topic, ByteBuffer.allocate(4).putInt(i).array(), value), done);
                }
            } catch (RuntimeException error) {
                done.onCompletion(null, error);
            }
        });
        flood.start();
        while (acknowledged.get() == 0) {
            Thread.sleep(1);
        }
        Thread.sleep(leadInMs);
        long began = System.nanoTime();
        long before = acknowledged.get();
        System.out.println("window");
        Thread.sleep(windowMs);
        System.out.println((acknowledged.get() - before) * 1e9 / (System.nanoTime() - began));
        isOver.set(true);
        producer.close(Duration.ZERO);
        flood.join();
        System.out.println("closed");
    }
}

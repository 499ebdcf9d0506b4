import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Workers BOOTSTRAP JOB_MS TOPIC... runs a worker for each TOPIC, in the share group of that name. */
public class Workers {
    public static void main(String[] args) {
        for (String topic : List.of(args).subList(2, args.length)) {
            new Thread(() -> work(args[0], Long.parseLong(args[1]), topic)).start();
        }
    }

    static void work(String bootstrap, long jobMs, String topic) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "group.id", topic,
            "share.acquire.mode", "record_limit", "max.poll.records", 1, "enable.metrics.push", false);
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (true) {
                for (var job : consumer.poll(Duration.ofSeconds(5))) {
                    System.out.println(job.value() + " " + System.currentTimeMillis());
                    Thread.sleep(jobMs);
                }
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }
}

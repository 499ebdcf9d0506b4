import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The steps of the Java client; see clients.go. A process takes only one kind of step. */
public class Steps {
    static final Map<String, Object> SETTINGS = new HashMap<>();
    static String topic;
    static KafkaProducer<String, String> producer;
    static KafkaConsumer<String, String> consumer;

    public static void main(String[] args) {
        var results = System.out;
        System.setOut(System.err); // log4j writes there
        SETTINGS.put("bootstrap.servers", args[0]);
        topic = args[1];
        for (String setting : List.of(args).subList(2, args.length)) {
            SETTINGS.put(setting.split("=")[0], setting.split("=", 2)[1]);
        }
        for (Scanner steps = new Scanner(System.in); steps.hasNextLine(); ) {
            try {
                switch (steps.nextLine()) {
                    case "write" -> write();
                    case "read" -> read();
                    default -> pipeline();
                }
                results.println("ok");
            } catch (Exception e) {
                results.println(e);
            }
        }
        Runtime.getRuntime().halt(0);
    }

    static void write() throws Exception {
        if (producer == null) {
            producer = new KafkaProducer<>(SETTINGS, new StringSerializer(), new StringSerializer());
        }
        producer.send(new ProducerRecord<>(topic, "value")).get();
    }

    static void read() {
        if (consumer == null) {
            SETTINGS.put("group.id", topic + "-java");
            consumer = new KafkaConsumer<>(SETTINGS, new StringDeserializer(), new StringDeserializer());
            consumer.subscribe(List.of(topic));
        }
        while (consumer.poll(Duration.ofSeconds(1)).isEmpty()) {
            // The caller has the deadline.
        }
    }

    static void pipeline() throws Exception {
        if (consumer == null) {
            SETTINGS.putAll(Map.of("transactional.id", topic, "group.id", topic, "isolation.level", "read_committed", "auto.offset.reset", "earliest"));
            consumer = new KafkaConsumer<>(SETTINGS, new StringDeserializer(), new StringDeserializer());
            consumer.subscribe(List.of(topic));
            producer = new KafkaProducer<>(SETTINGS, new StringSerializer(), new StringSerializer());
            producer.initTransactions();
        }
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(topic, "value"));
        producer.flush(); // or the client now and then sends the commit before the record, which fails
        producer.commitTransaction();
        while (consumer.poll(Duration.ofSeconds(1)).isEmpty()) {
            // The caller has the deadline.
        }
        consumer.commitSync();
    }
}

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;

/** Counter FILE PROTOCOL counts the values of shop.orders into stats.counts, through a repartition topic. */
public class Counter {
    public static void main(String[] args) throws Exception {
        Properties settings = new Properties();
        settings.load(Files.newBufferedReader(Path.of(args[0])));
        String serde = Serdes.StringSerde.class.getName();
        settings.putAll(Map.of("application.id", "stats.counter", "group.protocol", args[1], "processing.guarantee", "exactly_once_v2",
            "state.dir", "state", "repartition.purge.interval.ms", "500", "default.key.serde", serde, "default.value.serde", serde));
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("shop.orders").groupBy((key, value) -> value)
            .count().toStream().map((key, count) -> KeyValue.pair(key, key + "=" + count)).to("stats.counts");
        new KafkaStreams(builder.build(), settings).start();
    }
}

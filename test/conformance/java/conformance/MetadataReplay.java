package conformance;

import java.io.File;
import java.io.IOException;
import java.util.List;
import java.util.Properties;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.record.internal.Record;
import org.apache.kafka.common.record.internal.RecordBatch;
import org.apache.kafka.image.MetadataDelta;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.image.MetadataProvenance;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.metadata.MetadataRecordSerde;
import org.apache.kafka.server.common.KRaftVersion;
import scala.Option;

/**
 * A node's metadata log, replayed by Kafka's code up to the offset that the node has applied.
 * Assertions on it show what Ottla recorded, not that it took effect.
 */
final class MetadataReplay {
    final KRaftMetadataCache cache;

    private final OttlaNode node;
    private final List<KafkaConfig> configs;
    private MetadataImage image = MetadataImage.EMPTY;
    private long nextOffset;
    private long replayedBytes = -1;
    private boolean replaying; // applying settings calls back into image()

    MetadataReplay(OttlaNode node, List<KafkaConfig> configs) {
        this.node = node;
        this.configs = configs;
        cache = new KRaftMetadataCache(node.config.nodeId(), () -> KRaftVersion.KRAFT_VERSION_0);
        configs.forEach(config -> config.dynamicConfig().initialize(Option.empty()));
    }

    synchronized MetadataImage image() {
        if (replaying || !node.ready) {
            return image;
        }
        replaying = true;
        try {
            LogFiles log = new LogFiles(new File(node.config.metadataLogDir(), "__cluster_metadata-0"));
            long bytes = log.size();
            if (bytes != replayedBytes && replay(log.batches(), node.appliedOffset())) {
                replayedBytes = bytes;
            }
        } catch (IOException segmentDeleted) {
            // The next call lists the segments again.
        } finally {
            replaying = false;
        }
        return image;
    }

    /** Reports whether the node had applied all batches. */
    private boolean replay(List<RecordBatch> batches, long appliedOffset) {
        MetadataDelta delta = new MetadataDelta.Builder().setImage(image).build();
        for (RecordBatch batch : batches) {
            if (batch.lastOffset() < nextOffset || batch.lastOffset() > appliedOffset) {
                continue;
            }
            nextOffset = batch.nextOffset();
            if (batch.isControlBatch()) {
                continue;
            }
            for (Record record : batch) {
                ApiMessage message = MetadataRecordSerde.INSTANCE.read(new ByteBufferAccessor(record.value()), record.valueSize()).message();
                if (!message.getClass().getName().endsWith("TransactionRecord")) {
                    delta.replay(message);
                }
            }
        }
        image = delta.apply(new MetadataProvenance(nextOffset - 1, 0, 0, true));
        cache.setImage(image);
        if (delta.configsDelta() != null) {
            delta.configsDelta().changes().keySet().stream().filter(r -> r.type() == ConfigResource.Type.BROKER).forEach(this::applySettings);
        }
        return batches.isEmpty() || batches.get(batches.size() - 1).lastOffset() <= appliedOffset;
    }

    private void applySettings(ConfigResource resource) {
        Properties values = image.configs().configProperties(resource);
        for (KafkaConfig config : configs) {
            if (resource.name().isEmpty()) {
                config.dynamicConfig().updateDefaultConfig(values, false);
            } else if (resource.name().equals(Integer.toString(config.nodeId()))) {
                config.dynamicConfig().updateBrokerConfig(config.nodeId(), values, false);
            }
        }
    }
}

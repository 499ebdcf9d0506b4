import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.Arrays;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.common.record.internal.*;

/** Writes a segment with every message format and codec, using Kafka's own classes. */
public class WriteSegment {
    public static void main(String[] args) throws Exception {
        ByteBuffer out = ByteBuffer.allocate(1 << 20);
        long offset = 0;
        for (int round = 0; round < 4; round++) {
            byte magic = new byte[] {0, 1, 1, 2}[round];
            TimestampType type = round == 2 ? TimestampType.LOG_APPEND_TIME : TimestampType.CREATE_TIME;
            for (String codec : new String[] {"none", "gzip", "snappy", "lz4"}) {
                MemoryRecordsBuilder b = MemoryRecords.builder(ByteBuffer.allocate(4096), magic,
                    Compression.of(codec).build(), type, offset, round == 2 ? 1000 + offset : -1);
                for (int i = 0; i < 4; i++, offset++) {
                    String key = i == 0 || i == 3 ? "shared" : "k" + offset;
                    b.appendWithOffset(offset, 1000 + offset, key.getBytes(), offset == 21 ? null : ("v" + offset).getBytes());
                }
                out.put(b.build().buffer());
            }
        }
        Files.write(Path.of(args[0]), Arrays.copyOf(out.array(), out.position()));
    }
}

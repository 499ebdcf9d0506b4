package conformance;

import java.io.File;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.RecordBatch;

/** The segments of one partition's directory. */
record LogFiles(File dir) {
    List<File> segments() {
        File[] files = dir.listFiles((parent, name) -> name.endsWith(".log"));
        return files == null ? List.of() : Stream.of(files).sorted().toList();
    }

    long size() {
        return segments().stream().mapToLong(File::length).sum();
    }

    List<RecordBatch> batches() throws IOException {
        List<RecordBatch> batches = new ArrayList<>();
        for (File segment : segments()) {
            MemoryRecords.readableRecords(ByteBuffer.wrap(Files.readAllBytes(segment.toPath()))).batches().forEach(batches::add);
        }
        return batches;
    }

    long endOffset() throws IOException {
        long lastBase = segments().stream().mapToLong(segment -> Long.parseLong(segment.getName().substring(0, 20))).max().orElse(0);
        return batches().stream().mapToLong(RecordBatch::nextOffset).reduce(lastBase, Math::max);
    }
}

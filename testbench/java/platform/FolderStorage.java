package platform;

import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.server.log.remote.storage.*;

/** Remote storage for Kafka's tiered storage, in a folder that all brokers share. */
public final class FolderStorage implements RemoteStorageManager {
    private Path folder;

    @Override
    public void configure(Map<String, ?> settings) {
        folder = Path.of(settings.get("folder").toString());
    }

    private Path locate(RemoteLogSegmentMetadata segment, Object part) {
        return folder.resolve(segment.remoteLogSegmentId().id() + "." + part);
    }

    @Override
    public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(RemoteLogSegmentMetadata segment, LogSegmentData data)
            throws RemoteStorageException {
        try {
            Files.copy(data.logSegment(), locate(segment, "log"));
            Files.copy(data.offsetIndex(), locate(segment, IndexType.OFFSET));
            Files.copy(data.timeIndex(), locate(segment, IndexType.TIMESTAMP));
            Files.copy(data.producerSnapshotIndex(), locate(segment, IndexType.PRODUCER_SNAPSHOT));
            ByteBuffer epochs = data.leaderEpochIndex().duplicate();
            byte[] bytes = new byte[epochs.remaining()];
            epochs.get(bytes);
            Files.write(locate(segment, IndexType.LEADER_EPOCH), bytes);
            return Optional.empty();
        } catch (IOException failure) {
            throw new RemoteStorageException(failure);
        }
    }

    private static InputStream open(Path file, int position) throws RemoteStorageException {
        try {
            InputStream stream = Files.newInputStream(file);
            stream.skipNBytes(position);
            return stream;
        } catch (NoSuchFileException absent) {
            throw new RemoteResourceNotFoundException(absent);
        } catch (IOException failure) {
            throw new RemoteStorageException(failure);
        }
    }

    @Override
    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int start) throws RemoteStorageException {
        return open(locate(segment, "log"), start);
    }

    @Override
    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int start, int end) throws RemoteStorageException {
        return fetchLogSegment(segment, start);
    }

    @Override
    public InputStream fetchIndex(RemoteLogSegmentMetadata segment, IndexType type) throws RemoteStorageException {
        return open(locate(segment, type), 0);
    }

    @Override
    public void deleteLogSegmentData(RemoteLogSegmentMetadata segment) {
        locate(segment, "log").toFile().delete();
    }

    @Override
    public void close() {}
}

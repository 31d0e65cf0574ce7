import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

/** A connector that copies the lines of `file` to `topic`, from the position that Connect kept. */
public final class LineSource extends SourceConnector {
  private Map<String, String> settings;

  @Override public String version() { return "1"; }
  @Override public ConfigDef config() { return new ConfigDef(); }
  @Override public Class<? extends Task> taskClass() { return Reader.class; }
  @Override public List<Map<String, String>> taskConfigs(int max) { return List.of(settings); }
  @Override public void start(Map<String, String> settings) { this.settings = settings; }
  @Override public void stop() {}

  public static final class Reader extends SourceTask {
    private static final Map<String, String> SOURCE = Map.of("source", "file");
    private Map<String, String> settings;
    private int position;

    @Override public String version() { return "1"; }
    @Override public void stop() {}

    @Override
    public void start(Map<String, String> settings) {
      this.settings = settings;
      Map<String, Object> stored = context.offsetStorageReader().offset(SOURCE);
      position = stored == null ? 0 : ((Number) stored.get("position")).intValue();
    }

    @Override
    public List<SourceRecord> poll() throws InterruptedException {
      Thread.sleep(100);
      try {
        String rest = Files.readString(Path.of(settings.get("file"))).substring(position);
        int end = rest.indexOf('\n');
        if (end < 0) {
          return List.of();
        }
        position += end + 1;
        Map<String, Integer> offset = Map.of("position", position);
        String topic = settings.get("topic");
        return List.of(new SourceRecord(SOURCE, offset, topic, null, rest.substring(0, end)));
      } catch (IOException error) {
        throw new UncheckedIOException(error);
      }
    }
  }
}

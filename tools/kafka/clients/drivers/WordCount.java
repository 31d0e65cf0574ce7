import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;

/**
 * Counts the words of a topic with Kafka Streams: {@code WordCount BOOTSTRAP TOPIC [KEY=VALUE]...}.
 * It prints each new count as a record, and writes it to the topic {@code output.topic} if that is
 * set.
 */
final class WordCount {
  public static void main(String[] arguments) {
    var settings = new Properties();
    settings.put("bootstrap.servers", arguments[0]);
    settings.put("application.id", arguments[1]);
    settings.put("default.key.serde", Serdes.StringSerde.class);
    settings.put("default.value.serde", Serdes.StringSerde.class);
    for (String setting : List.of(arguments).subList(2, arguments.length)) {
      settings.put(setting.split("=", 2)[0], setting.split("=", 2)[1]);
    }
    var builder = new StreamsBuilder();
    var counts = builder.<String, String>stream(arguments[1])
        .flatMapValues(line -> List.of(line.split(" ")))
        .groupBy((key, word) -> word)
        .count(Materialized.as("counts"))
        .toStream()
        .mapValues(count -> count.toString());
    var format = "record [0,0,\"%s\",\"%s\",[]]";
    counts.foreach((word, count) -> System.out.println(format.formatted(word, count)));
    if (settings.remove("output.topic") instanceof String output) {
      counts.to(output);
    }
    var streams = new KafkaStreams(builder.build(), settings);
    Runtime.getRuntime().addShutdownHook(new Thread(() -> {
      streams.close();
      Runtime.getRuntime().halt(0);
    }));
    streams.start();
  }
}

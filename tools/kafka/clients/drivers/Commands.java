import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.LogTruncationException;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The Java side of the tests: {@code Commands COMMAND BOOTSTRAP TOPIC [ARGUMENT]...}. A record is
 * the JSON array [partition, offset, key, value, headers].
 */
final class Commands {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final Properties SETTINGS = new Properties();
  private static volatile boolean isStopping;

  public static void main(String[] arguments) {
    // On SIGTERM, the main thread closes the client and ends the process.
    Runtime.getRuntime().addShutdownHook(new Thread(() -> {
      isStopping = true;
      while (true) {
        LockSupport.park();
      }
    }));
    SETTINGS.put("bootstrap.servers", arguments[1]);
    try {
      switch (arguments[0]) {
        case "produce" -> produce(arguments[2]);
        case "count" -> count(arguments[2]);
        case "transact" -> transact(arguments[2]);
        case "commit" -> commit(arguments[2], Integer.parseInt(arguments[3]));
        case "consume" -> consume(arguments[2], arguments[3], arguments[4], arguments[5]);
        case "follow" -> follow(arguments[2]);
        default -> throw new IllegalArgumentException(arguments[0]);
      }
      Runtime.getRuntime().halt(0);
    } catch (Throwable error) {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    }
  }

  private static KafkaProducer<String, String> producer() {
    return new KafkaProducer<>(SETTINGS, new StringSerializer(), new StringSerializer());
  }

  private static KafkaConsumer<String, String> consumer(String reset) {
    SETTINGS.put("auto.offset.reset", reset);
    return new KafkaConsumer<>(SETTINGS, new StringDeserializer(), new StringDeserializer());
  }

  private static void report(String kind, Object content) throws Exception {
    System.out.println(kind + " " + JSON.writeValueAsString(content));
  }

  private static ProducerRecord<String, String> recordOf(String topic, JsonNode row) {
    var record = new ProducerRecord<>(
        topic, row.get(0).asInt(), row.get(2).textValue(), row.get(3).textValue());
    for (JsonNode pair : row.get(4)) {
      record.headers().add(pair.get(0).asText(), pair.get(1).asText().getBytes(UTF_8));
    }
    return record;
  }

  private static void produce(String topic) throws Exception {
    try (var producer = producer()) {
      for (JsonNode row : JSON.readTree(System.in)) {
        producer.send(recordOf(topic, row)).get();
      }
    }
  }

  private static void transact(String topic) throws Exception {
    SETTINGS.put("transactional.id", topic);
    SETTINGS.put("group.id", topic + "-progress");
    try (var producer = producer(); var consumer = consumer("none")) {
      producer.initTransactions();
      for (JsonNode row : JSON.readTree(System.in)) {
        var record = recordOf(topic, row);
        producer.beginTransaction();
        producer.send(record).get();
        var partition = new TopicPartition(topic, record.partition());
        var offsets = Map.of(partition, new OffsetAndMetadata(row.get(1).asLong()));
        producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
        if ("abort".equals(record.key())) {
          producer.abortTransaction();
        } else {
          producer.commitTransaction();
        }
      }
    }
  }

  /** Commits transactions. Each sends its number to the first partition. */
  private static void commit(String topic, int transactions) {
    SETTINGS.put("transactional.id", topic);
    try (var producer = producer()) {
      producer.initTransactions();
      for (int number = 0; number < transactions; number++) {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(topic, 0, null, Integer.toString(number)));
        // Otherwise the commit can overtake the record.
        producer.flush();
        producer.commitTransaction();
      }
    }
  }

  /** Sends rising numbers to the first partition, and reports each once it is acknowledged. */
  private static void count(String topic) throws Exception {
    try (var producer = producer()) {
      for (int number = 0; !isStopping; number++) {
        String value = Integer.toString(number);
        long offset = producer.send(new ProducerRecord<>(topic, 0, null, value)).get().offset();
        report("record", Arrays.asList(0, offset, null, value, List.of()));
        Thread.sleep(20);
      }
    }
  }

  private static void consume(String topic, String group, String protocol, String isolation)
      throws Exception {
    SETTINGS.put("isolation.level", isolation);
    SETTINGS.put("group.id", group);
    SETTINGS.put("group.protocol", protocol);
    try (var consumer = consumer("earliest")) {
      consumer.subscribe(List.of(topic));
      poll(consumer);
    }
  }

  /** Reads the first partition without a group. It gives the partition up after a truncation. */
  private static void follow(String topic) throws Exception {
    try (var consumer = consumer("none")) {
      consumer.assign(List.of(new TopicPartition(topic, 0)));
      consumer.seek(new TopicPartition(topic, 0), 0);
      poll(consumer);
    } catch (LogTruncationException truncation) {
      report("assigned", List.of());
    }
  }

  private static void poll(KafkaConsumer<String, String> consumer) throws Exception {
    List<Integer> reported = List.of();
    while (!isStopping) {
      for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofMillis(100))) {
        List<List<String>> headers = new ArrayList<>();
        r.headers().forEach(it -> headers.add(List.of(it.key(), new String(it.value(), UTF_8))));
        report("record", Arrays.asList(r.partition(), r.offset(), r.key(), r.value(), headers));
      }
      var held = consumer.assignment().stream().map(TopicPartition::partition).sorted().toList();
      if (!held.equals(reported)) {
        report("assigned", held);
        reported = held;
      }
    }
  }
}

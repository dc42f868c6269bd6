import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A member of a share group: Jobs ADDRESS GROUP TOPIC LAST. It takes records up to the offset LAST, and prints offset:delivery count of each.
 * It releases those with the value "release", rejects those with "reject", and accepts the others.
 */
public class Jobs {
    public static void main(String[] args) {
        Map<String, Object> properties = Map.of("bootstrap.servers", args[0], "group.id", args[1], "share.acknowledgement.mode", "explicit");
        try (var consumer = new KafkaShareConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[2]));
            for (long last = -1; last < Long.parseLong(args[3]); ) {
                for (var r : consumer.poll(Duration.ofMillis(100))) {
                    System.out.println(r.offset() + ":" + r.deliveryCount().orElseThrow());
                    consumer.acknowledge(r, switch (r.value()) {
                        case "release" -> AcknowledgeType.RELEASE;
                        case "reject" -> AcknowledgeType.REJECT;
                        default -> AcknowledgeType.ACCEPT;
                    });
                    last = Math.max(last, r.offset());
                }
            }
            consumer.commitSync().values().forEach(error -> error.ifPresent(e -> { throw e; }));
        }
    }
}

import java.io.IOException;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writer BOOTSTRAP TOPIC PARTITIONS PRODUCER writes 100 numbered records a second with the default
 * settings, until it gets input. For each record it prints its partition, its number, its offset
 * and the nanoseconds until it was acknowledged; or its error.
 */
public class Writer {
    public static void main(String[] args) throws IOException, InterruptedException {
        int partitions = Integer.parseInt(args[2]);
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0]);
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int sent = 0; System.in.available() == 0; sent++) {
                int partition = sent % partitions;
                int number = sent / partitions;
                long began = System.nanoTime();
                producer.send(new ProducerRecord<>(args[1], partition, null, args[3] + "-" + number), (written, error) ->
                    System.out.println(error != null ? error : partition + " " + number + " " + written.offset() + " " + (System.nanoTime() - began)));
                Thread.sleep(10);
            }
        }
    }
}

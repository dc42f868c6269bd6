import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.KafkaTemplate;

/** Copies from retry.in to retry.out. A flaky record fails until it is retried, and poison always. */
@EnableAutoConfiguration
public class Retry {
    @Autowired
    KafkaTemplate<String, String> template;

    @Bean
    static NewTopic results() {
        return TopicBuilder.name("retry.out").build();
    }

    @RetryableTopic(attempts = "3", numPartitions = "3")
    @KafkaListener(id = "retry", topics = "retry.in")
    public void copy(ConsumerRecord<String, String> record) {
        String value = record.value();
        if (value.startsWith("poison") || value.startsWith("flaky") && record.topic().equals("retry.in")) {
            throw new IllegalStateException(value);
        }
        template.send("retry.out", value).join();
    }

    public static void main(String[] args) {
        SpringApplication.run(Retry.class, args);
    }
}

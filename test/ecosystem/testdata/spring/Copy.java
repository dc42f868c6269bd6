import java.util.HashSet;
import java.util.Set;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.KafkaAdmin;
import org.springframework.kafka.core.KafkaTemplate;

/** Copies numbers from copy.in to copy.out. The first attempt at each 50th is rolled back. */
@EnableAutoConfiguration
public class Copy {
    private final Set<String> attempted = new HashSet<>();

    @Autowired
    KafkaTemplate<String, String> template;

    @Bean
    static KafkaAdmin.NewTopics topics() {
        return new KafkaAdmin.NewTopics(TopicBuilder.name("copy.in").partitions(3).build(), TopicBuilder.name("copy.out").partitions(3).build());
    }

    @KafkaListener(id = "copy", topics = "copy.in")
    public void copy(String value) {
        template.send("copy.out", value, value).join();
        if (Integer.parseInt(value) % 50 == 0 && attempted.add(value)) {
            throw new IllegalStateException("the first attempt at " + value);
        }
    }

    public static void main(String[] args) {
        SpringApplication.run(Copy.class, args);
    }
}

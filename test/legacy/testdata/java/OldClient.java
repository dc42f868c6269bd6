import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.resource.Resource;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * OldClient ADDRESS TOPIC creates a topic and an ACL, writes an aborted and a committed transaction,
 * and prints the committed records as a member of the group that is named after the topic.
 */
public class OldClient {
    static final int COUNT = 100;

    public static void main(String[] args) throws Exception {
        administer(args[0], args[1]);
        produce(args[0], args[1]);
        consume(args[0], args[1]);
    }

    static void administer(String address, String topic) throws Exception {
        try (var admin = AdminClient.create(Map.<String, Object>of("bootstrap.servers", address))) {
            admin.createTopics(List.of(new NewTopic(topic, 1, (short) 1).configs(Map.of("retention.ms", "3600000")))).all().get();
            var acl = new AclBinding(new Resource(ResourceType.TOPIC, topic), new AccessControlEntry("User:reader", "*", AclOperation.READ, AclPermissionType.ALLOW));
            admin.createAcls(List.of(acl)).all().get();
            while (admin.describeAcls(acl.toFilter()).values().get().isEmpty()) Thread.sleep(50);
            var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
            expect("3600000", admin.describeConfigs(List.of(resource)).all().get().get(resource).get("retention.ms").value());
            expect(List.of(acl), List.copyOf(admin.deleteAcls(List.of(acl.toFilter())).all().get()));
        }
    }

    static void produce(String address, String topic) {
        Map<String, Object> settings = Map.of("bootstrap.servers", address, "transactional.id", topic, "compression.type", "gzip");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, "k", "aborted"));
            producer.flush();
            producer.abortTransaction();
            producer.beginTransaction();
            for (int i = 0; i < COUNT; i++) producer.send(new ProducerRecord<>(topic, "k" + i, "v" + i));
            producer.commitTransaction();
        }
    }

    static void consume(String address, String topic) {
        Map<String, Object> settings = Map.of("bootstrap.servers", address, "group.id", topic, "auto.offset.reset", "earliest", "isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            for (int read = 0; read < COUNT; ) {
                for (var record : consumer.poll(500)) {
                    System.out.println(record.key() + " " + record.value());
                    read++;
                }
            }
            consumer.commitSync();
        }
    }

    static void expect(Object want, Object got) {
        if (!want.equals(got)) throw new AssertionError(got + ", want " + want);
    }
}

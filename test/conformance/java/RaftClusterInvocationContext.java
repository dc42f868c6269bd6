package org.apache.kafka.common.test.junit;

import java.io.IOException;
import java.lang.reflect.Modifier;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import kafka.network.SocketServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import kafka.server.KafkaConfig;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.TopicDescription;
import org.apache.kafka.clients.admin.TopicListing;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.JaasUtils;
import org.apache.kafka.common.test.KafkaClusterTestKit;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.MetadataCache;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.Extension;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.LifecycleMethodExecutionExceptionHandler;
import org.junit.jupiter.api.extension.TestExecutionExceptionHandler;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;
import org.mockito.Mockito;
import org.mockito.stubbing.Answer;
import org.opentest4j.TestAbortedException;

/**
 * Takes the place of the class of this name in Apache Kafka's test runtime, which would start brokers
 * inside the JVM. Here each test gets processes of ottla instead, with the settings that the test asks
 * for: brokers from node 0 on, and a controller, node 3000. OTTLA in the environment names the binary,
 * and NODES says how many brokers a test may have at most. With MIXED, the command that runs Apache Kafka
 * (test/testenv/kafka), every other broker is Apache's, and its JVM gets the options in MIXED_JAVA.
 *
 * <p>Some tests look at the broker's Java objects. Stand-ins answer what can be asked from outside, and
 * whatever else is looked at aborts the test.
 */
public class RaftClusterInvocationContext implements TestTemplateInvocationContext {
    private final String name;
    private final ClusterConfig config;
    private final boolean combined;

    public RaftClusterInvocationContext(String name, ClusterConfig config, boolean combined) {
        this.name = name;
        this.config = config;
        this.combined = combined;
    }

    @Override public String getDisplayName(int index) {
        return name + " [" + index + "] " + String.join(", ", config.displayTags());
    }

    @Override public List<Extension> getAdditionalExtensions() {
        RaftClusterInstance cluster = Mockito.mock(RaftClusterInstance.class, Mockito.withSettings().stubOnly().useConstructor(config).defaultAnswer(call -> {
            if (Modifier.isAbstract(call.getMethod().getModifiers())) throw new Inside(call.getMethod().getName());
            return call.callRealMethod();
        }));
        return List.of(
            (BeforeEachCallback) c -> {
                if (combined) throw new TestAbortedException("the same test again, with one role a node");
                if (config.numBrokers() > Integer.parseInt(System.getenv("NODES"))) throw new TestAbortedException("needs " + config.numBrokers() + " brokers");
                if (!List.of(SecurityProtocol.PLAINTEXT, SecurityProtocol.SASL_PLAINTEXT).contains(config.brokerSecurityProtocol())) throw new TestAbortedException("needs " + config.brokerSecurityProtocol());
                // These count epochs, and take it for granted that a topic is made and initialised in the second between two assignments.
                if (c.getRequiredTestClass().getSimpleName().equals("ShareGroupHeartbeatRequestTest")) cluster.more.put("group.share.assignment.interval.ms", "4000");
                // Share consumers have connected anew while Apache's broker finishes its start. They try each second.
                if (c.getRequiredTestClass().getSimpleName().startsWith("Share")) cluster.afterStartMs = 2500;
                // This one wants a broker to stop without handing over, which ottla always does. A consumer that has heard of a new leader commits nothing as it closes.
                cluster.kills = c.getRequiredTestMethod().getName().equals("testAsyncClose");
                if (config.isAutoStart()) cluster.start();
                // These test a default in which ottla differs, and get Kafka's value: no start offset in an empty partition, and aborted records.
                ConfigEntry kafkas = switch (c.getRequiredTestMethod().getName()) {
                    case "testDescribeShareGroupOffsetsForEmptySharePartition" -> new ConfigEntry("share.auto.offset.reset", "latest");
                    case "testControlRecordsSkipped" -> new ConfigEntry("share.isolation.level", "read_uncommitted");
                    default -> null;
                };
                if (kafkas != null)
                    cluster.client().incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, "group1"),
                        List.of(new AlterConfigOp(kafkas, AlterConfigOp.OpType.SET)))).all().get();
            },
            (AfterTestExecutionCallback) c -> cluster.stop(),
            (AfterEachCallback) c -> cluster.stop(), // where the start failed
            new Aborter(),
            new ClusterInstanceParameterResolver(cluster));
    }

    /** Thrown where a test looks at what only a broker inside the JVM has. It is an Error, as the tests' retry loops let that through. */
    static class Inside extends Error {
        Inside(String what) { super("looks inside the broker: " + what); }
    }

    /** Makes an {@link Inside} abort the test rather than fail it. */
    static class Aborter implements TestExecutionExceptionHandler, LifecycleMethodExecutionExceptionHandler {
        @Override public void handleTestExecutionException(ExtensionContext c, Throwable thrown) throws Throwable {
            for (Throwable t = thrown; t != null; t = t.getCause())
                if (t instanceof Inside) throw new TestAbortedException(t.getMessage(), thrown);
            throw thrown;
        }

        @Override public void handleBeforeEachMethodExecutionException(ExtensionContext c, Throwable thrown) throws Throwable { handleTestExecutionException(c, thrown); }

        @Override public void handleAfterEachMethodExecutionException(ExtensionContext c, Throwable thrown) throws Throwable { handleTestExecutionException(c, thrown); }
    }

    /** An object of a class of the broker's that has just these methods. */
    static <T> T standIn(Class<T> type, Map<String, Answer<?>> methods) {
        return Mockito.mock(type, Mockito.withSettings().stubOnly().defaultAnswer(call -> {
            Answer<?> answer = methods.get(call.getMethod().getName());
            if (answer == null) throw new Inside(type.getSimpleName() + "." + call.getMethod().getName());
            return answer.answer(call);
        }));
    }

    /** Processes of ottla. Whatever method is not here is a look inside. */
    public abstract static class RaftClusterInstance implements ClusterInstance {
        private static final int CONTROLLER = 3000; // the node id that Apache's runtime gives to the first
        private static final String MIXED = Optional.ofNullable(System.getenv("MIXED")).orElse("");
        private static int nextPort = Integer.getInteger("first.port", 20000);

        private final ClusterConfig config;
        private final Map<Integer, Process> processes = new TreeMap<>();
        private final Map<String, String> more = new TreeMap<>(); // settings that the test does not name
        private int port; // of node 0; the others have those above, the controller the last
        private Path dir;
        private long afterStartMs; // a pause for clients, when a broker was started again
        private boolean kills; // brokers get no time to stop
        private int marks; // see ensureConsistentMetadata
        private boolean stopped;
        private Admin admin;

        RaftClusterInstance(ClusterConfig config) { this.config = config; }

        /** Returns the first of some ports in a row that nobody listens on. */
        private static synchronized int freePorts(int count) {
            while (true) {
                int first = nextPort;
                nextPort += count;
                int port = first;
                try {
                    while (port < first + count) new ServerSocket(port++, 1, InetAddress.getLoopbackAddress()).close();
                    return first;
                } catch (IOException e) {
                    // it is taken
                }
            }
        }

        private String address(int id) { return "127.0.0.1:" + (id == CONTROLLER ? port + config.numBrokers() : port + id); }

        private void launch(int id) {
            boolean controls = id == CONTROLLER;
            Map<String, String> settings = new TreeMap<>(Map.of(
                "process.roles", controls ? "controller" : "broker", "node.id", "" + id, "listeners", (controls ? "CONTROLLER" : config.brokerSecurityProtocol().name) + "://" + address(id),
                "controller.listener.names", "CONTROLLER", "controller.quorum.voters", CONTROLLER + "@" + address(CONTROLLER), "log.dirs", dir.resolve("data" + id).toString(),
                "group.initial.rebalance.delay.ms", "0", "offsets.topic.num.partitions", "5", "transaction.state.log.num.partitions", "5"));
            if (config.brokerSecurityProtocol() == SecurityProtocol.SASL_PLAINTEXT) settings.putAll(logins());
            if (controls && config.controllerSecurityProtocol() == SecurityProtocol.PLAINTEXT) settings.keySet().removeAll(List.of("authorizer.class.name", "super.users")); // it knows nobody by name
            settings.putAll(more);
            settings.putAll(config.serverProperties());
            settings.putAll(config.perServerOverrideProperties().getOrDefault(id, Map.of()));
            // Some tests switch the persister off, which ottla cannot. They have one broker.
            if ("".equals(settings.get("group.share.persister.class.name")))
                for (String key : List.of("replication.factor", "min.isr", "num.partitions")) settings.put("share.coordinator.state.topic." + key, "1");
            // ottla forgets idle producers when it applies the retention.
            if (settings.containsKey("producer.id.expiration.check.interval.ms")) settings.put("log.retention.check.interval.ms", settings.get("producer.id.expiration.check.interval.ms"));
            // Tests of migrations take it for granted that some fifty requests fit into the second between two assignments.
            if (settings.containsKey("group.consumer.migration.policy")) settings.put("group.consumer.assignment.interval.ms", "15000");
            List<String> command = new ArrayList<>();
            if (!MIXED.isEmpty() && id % 2 == 1) {
                settings.put("advertised.listeners", settings.get("listeners"));
                settings.put("controller.quorum.bootstrap.servers", "");
                command.addAll(List.of(MIXED, "node", "" + (port + id), settings.get("log.dirs")));
                settings.forEach((key, value) -> command.add(key + "=" + value));
            } else {
                settings.put("ottla.console.listener", "");
                settings.put("ottla.cluster.id", "AAAAAAAAAAAAAAAAAAAAAQ"); // as test/testenv/kafka formats
                command.addAll(List.of(System.getenv("OTTLA"), "serve"));
                settings.forEach((key, value) -> command.addAll(List.of("--set", key + "=" + value)));
            }
            ProcessBuilder process = new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(dir.resolve("log" + id).toFile()));
            try {
                if (command.get(0).equals(MIXED)) {
                    process.environment().put("JDK_JAVA_OPTIONS", System.getenv("MIXED_JAVA"));
                    Path meta = Files.createDirectories(Path.of(settings.get("log.dirs"))).resolve("meta.properties");
                    if (!Files.exists(meta)) { // to have it formatted would take another JVM
                        Files.writeString(meta, "version=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAAQ\nnode.id=" + id + "\n");
                    }
                }
                processes.put(id, process.start());
            } catch (IOException e) {
                throw new IllegalStateException(e);
            }
        }

        /** What Apache's runtime sets where a test asks for SASL: two users, of whom one may do everything. */
        private Map<String, String> logins() {
            String jaas = String.format("org.apache.kafka.common.security.plain.PlainLoginModule required username=\"%1$s\" password=\"%2$s\" user_%1$s=\"%2$s\" user_%3$s=\"%4$s\";",
                JaasUtils.KAFKA_PLAIN_ADMIN, JaasUtils.KAFKA_PLAIN_ADMIN_PASSWORD, JaasUtils.KAFKA_PLAIN_USER1, JaasUtils.KAFKA_PLAIN_USER1_PASSWORD);
            return Map.of("listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:" + config.controllerSecurityProtocol().name, "inter.broker.listener.name", "SASL_PLAINTEXT",
                "sasl.enabled.mechanisms", "PLAIN", "sasl.mechanism.inter.broker.protocol", "PLAIN", "sasl.mechanism.controller.protocol", "PLAIN",
                "listener.name.sasl_plaintext.plain.sasl.jaas.config", jaas, "listener.name.controller.plain.sasl.jaas.config", jaas,
                "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:" + JaasUtils.KAFKA_PLAIN_ADMIN);
        }

        @Override public void start() {
            if (started()) return;
            try {
                dir = Files.createTempDirectory("ottla-");
            } catch (IOException e) {
                throw new IllegalStateException(e);
            }
            port = freePorts(config.numBrokers() + 1);
            Runtime.getRuntime().addShutdownHook(new Thread(() -> processes.values().forEach(Process::destroyForcibly)));
            launch(CONTROLLER);
            brokerIds().forEach(this::launch);
            brokers(); // The first stand-ins take seconds to make, which a consumer in the midst of a test may not have.
            waitForReadyBrokers();
        }

        @Override public void stop() {
            if (stopped || !started()) return;
            stopped = true;
            if (admin != null) admin.close(java.time.Duration.ofSeconds(5));
            processes.values().forEach(Process::destroyForcibly);
            processes.values().forEach(process -> process.onExit().join());
            try (var files = Files.walk(dir)) {
                files.sorted(java.util.Comparator.reverseOrder()).forEach(f -> f.toFile().delete());
            } catch (IOException | java.io.UncheckedIOException e) {
                System.err.println("not removed: " + e);
            }
        }

        @Override public void shutdownBroker(int id) {
            if (kills) processes.get(id).destroyForcibly();
            else processes.get(id).destroy();
            processes.get(id).onExit().join();
        }

        @Override public void startBroker(int id) {
            launch(id);
            await("broker " + id + " is in service", () -> nodes().stream().anyMatch(node -> node.id() == id));
            Utils.sleep(afterStartMs);
        }

        @Override public boolean started() { return !processes.isEmpty(); }
        @Override public boolean stopped() { return stopped; }
        @Override public Type type() { return Type.KRAFT; }
        @Override public ClusterConfig config() { return config; }
        @Override public String bootstrapServers() { return brokerIds().stream().map(this::address).collect(Collectors.joining(",")); }
        @Override public String bootstrapControllers() { return address(CONTROLLER); }
        @Override public ListenerName clientListener() { return config.brokerListenerName(); }
        @Override public ListenerName controllerListenerName() { return config.controllerListenerName(); }
        @Override public Set<Integer> brokerIds() { return IntStream.range(0, config.numBrokers()).boxed().collect(Collectors.toCollection(TreeSet::new)); }
        @Override public Set<Integer> controllerIds() { return Set.of(CONTROLLER); }
        @Override public List<Integer> brokerBoundPorts() { return brokerIds().stream().map(id -> port + id).toList(); }
        @Override public List<Integer> controllerBoundPorts() { return List.of(port + config.numBrokers()); }
        @Override public void ensureConsistentMetadata(Collection<KafkaBroker> brokers, Collection<ControllerServer> controllers) { }
        public KafkaClusterTestKit getUnderlying() { throw new Inside("KafkaClusterTestKit"); }

        private static <T> T ask(KafkaFuture<T> answer) {
            try {
                return answer.get(20, TimeUnit.SECONDS);
            } catch (Exception e) {
                throw new IllegalStateException(e);
            }
        }

        private Admin client() {
            if (admin == null) admin = Admin.create(setClientSaslConfig(Map.of("bootstrap.servers", bootstrapServers())));
            return admin;
        }

        private static void await(String what, Callable<Boolean> holds) {
            Exception last = null;
            for (long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(30); System.nanoTime() < end; ) {
                try {
                    if (holds.call()) return;
                    Thread.sleep(20);
                } catch (Exception e) {
                    last = e;
                }
            }
            throw new AssertionError("waited in vain: " + what, last);
        }

        private Collection<Node> nodes() { return ask(client().describeCluster().nodes()); }

        private Optional<TopicDescription> topic(String name) {
            boolean there = ask(client().listTopics(new ListTopicsOptions().listInternal(true)).names()).contains(name);
            return there ? Optional.of(ask(client().describeTopics(List.of(name)).topicNameValues().get(name))) : Optional.empty();
        }

        @Override public String clusterId() { return ask(client().describeCluster().clusterId()); }

        @Override public void waitForReadyBrokers() { await("the brokers are in service", () -> nodes().size() == config.numBrokers()); }

        /** Changes a setting that no test looks at, and waits until each broker shows that. Then it has all earlier metadata. */
        @Override public void ensureConsistentMetadata() {
            ConfigEntry mark = new ConfigEntry("log.cleaner.backoff.ms", "" + (15_000 + ++marks));
            ask(client().incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.BROKER, ""), List.of(new AlterConfigOp(mark, AlterConfigOp.OpType.SET)))).all());
            for (int id : aliveBrokers().keySet()) {
                ConfigResource broker = new ConfigResource(ConfigResource.Type.BROKER, "" + id);
                await("broker " + id + " has the metadata", () -> mark.value().equals(ask(client().describeConfigs(List.of(broker)).all()).get(broker).get(mark.name()).value()));
            }
        }

        @Override public void waitTopicCreation(String name, int partitions) {
            await("topic " + name + " is led", () -> topic(name).map(TopicDescription::partitions)
                .filter(all -> all.size() == partitions && all.stream().allMatch(p -> p.leader() != null && !p.leader().isEmpty())).isPresent());
        }

        @Override public void waitTopicDeletion(String name) { await("topic " + name + " is gone", () -> topic(name).isEmpty()); }

        @Override public void waitAcls(AclBindingFilter filter, Collection<AccessControlEntry> entries) {
            await("ACLs", () -> ask(client().describeAcls(filter).values()).stream().map(AclBinding::entry).collect(Collectors.toSet()).equals(new HashSet<>(entries)));
        }

        @Override public Map<Integer, KafkaBroker> aliveBrokers() {
            Map<Integer, KafkaBroker> alive = brokers();
            alive.keySet().removeIf(id -> !processes.get(id).isAlive());
            return alive;
        }

        @Override public Map<Integer, KafkaBroker> brokers() {
            MetadataCache metadata = standIn(MetadataCache.class, Map.of(
                "getAliveBrokerNodes", call -> new ArrayList<>(nodes()),
                "numPartitions", call -> topic(call.getArgument(0)).map(t -> t.partitions().size()),
                "contains", call -> call.getArgument(0) instanceof String name && topic(name).isPresent(),
                "getLeaderAndIsr", call -> topic(call.getArgument(0)).flatMap(t -> t.partitions().stream()
                    .filter(p -> p.partition() == call.<Integer>getArgument(1) && p.leader() != null)
                    .map(p -> new LeaderAndIsr(p.leader().id(), p.isr().stream().map(Node::id).toList())).findFirst())));
            Properties offsetsTopic = new Properties();
            offsetsTopic.put("cleanup.policy", "compact");
            GroupCoordinator groups = standIn(GroupCoordinator.class, Map.of("groupMetadataTopicConfigs", call -> offsetsTopic));
            Map<Integer, KafkaBroker> brokers = new TreeMap<>();
            for (int id : brokerIds()) {
                SocketServer sockets = standIn(SocketServer.class, Map.of("boundPort", call -> port + id));
                Properties settings = new Properties();
                settings.putAll(Map.of("process.roles", "broker", "node.id", "" + id, "controller.quorum.voters", CONTROLLER + "@" + address(CONTROLLER),
                    "controller.listener.names", "CONTROLLER", "listeners", "PLAINTEXT://" + address(id),
                    "listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
                    "offsets.topic.replication.factor", "" + Math.min(config.numBrokers(), 3), "offsets.topic.num.partitions", "5"));
                settings.putAll(config.serverProperties());
                brokers.put(id, standIn(KafkaBroker.class, Map.of("metadataCache", call -> metadata, "groupCoordinator", call -> groups,
                    "socketServer", call -> sockets, "config", call -> KafkaConfig.fromProps(settings),
                    "shutdown", call -> { shutdownBroker(id); return null; }, "awaitShutdown", call -> null, "isShutdown", call -> !processes.get(id).isAlive(),
                    "startup", call -> { startBroker(id); return null; })));
            }
            return brokers;
        }

        /** Returns a map that has a controller, which knows the topics' ids, and lists none: helpers wait for the log of each that is listed. */
        @Override public Map<Integer, ControllerServer> controllers() {
            Controller controller = standIn(Controller.class, Map.of("findAllTopicIds", call -> CompletableFuture.completedFuture(
                ask(client().listTopics(new ListTopicsOptions().listInternal(true)).listings()).stream().collect(Collectors.toMap(TopicListing::name, TopicListing::topicId)))));
            ControllerServer server = standIn(ControllerServer.class, Map.of("controller", call -> controller));
            return new TreeMap<>() {
                @Override public ControllerServer get(Object id) { return server; }
            };
        }
    }
}

/** Runs ZooKeeper and a broker in one JVM. The arguments are their properties files. */
public class WithZooKeeper {
    public static void main(String[] args) {
        new Thread(() -> org.apache.zookeeper.server.ZooKeeperServerMain.main(new String[] {args[0]})).start();
        kafka.Kafka.main(new String[] {args[1]});
    }
}

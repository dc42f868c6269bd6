<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>ottla</groupId><artifactId>zookeeper-kafka</artifactId><version>1</version>
  <!-- A release of Apache Kafka that needs ZooKeeper. zookeeper.go fills in the versions. ZooKeeper is at least that of Kafka 2.8,
       also for older releases: the client of ZooKeeper 3.4 cannot resolve addresses on Java 14 and later. -->
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_SCALA_VERSION</artifactId><version>KAFKA_VERSION</version></dependency>
    <dependency><groupId>org.apache.zookeeper</groupId><artifactId>zookeeper</artifactId><version>ZOOKEEPER_VERSION</version>
      <exclusions><exclusion><groupId>org.slf4j</groupId><artifactId>slf4j-log4j12</artifactId></exclusion></exclusions></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.30</version></dependency>
  </dependencies>
</project>

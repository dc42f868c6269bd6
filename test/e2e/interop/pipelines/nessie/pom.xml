<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>ottla</groupId><artifactId>nessie</artifactId><version>1</version>
  <!-- The latest releases do not have this jar, which is the whole server, on Maven Central. -->
  <dependencies>
    <dependency><groupId>org.projectnessie.nessie</groupId><artifactId>nessie-quarkus</artifactId><version>0.99.0</version><classifier>runner</classifier>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions></dependency>
  </dependencies>
</project>

<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.ottla</groupId>
  <artifactId>interop-libraries-strimzi-oauth</artifactId>
  <version>1</version>
  <!-- Strimzi's OAuth library, for the class path of a Kafka broker. -->
  <dependencies>
    <dependency>
      <groupId>io.strimzi</groupId>
      <artifactId>kafka-oauth-server</artifactId>
      <version>0.18.1</version>
    </dependency>
  </dependencies>
</project>

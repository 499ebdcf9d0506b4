<!-- The jars of KafkaModule.java. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.ottla</groupId>
  <artifactId>containers</artifactId>
  <version>0</version>
  <dependencies>
    <dependency><groupId>org.testcontainers</groupId><artifactId>kafka</artifactId><version>1.21.3</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>4.1.0</version></dependency>
  </dependencies>
</project>

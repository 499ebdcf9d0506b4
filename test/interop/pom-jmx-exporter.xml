<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.ottla</groupId>
  <artifactId>interop-libraries-jmx-exporter</artifactId>
  <version>1</version>
  <!-- The Java agent that serves a Kafka node's metrics to Prometheus. -->
  <dependencies>
    <dependency>
      <groupId>io.prometheus.jmx</groupId>
      <artifactId>jmx_prometheus_javaagent</artifactId>
      <version>1.0.1</version>
    </dependency>
  </dependencies>
</project>

<!-- The jars of wrappers.sh lint. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.ottla</groupId>
  <artifactId>linters</artifactId>
  <version>0</version>
  <dependencies>
    <dependency><groupId>com.puppycrawl.tools</groupId><artifactId>checkstyle</artifactId><version>10.21.1</version></dependency>
    <dependency><groupId>org.junit.jupiter</groupId><artifactId>junit-jupiter-api</artifactId><version>5.11.4</version></dependency>
  </dependencies>
</project>

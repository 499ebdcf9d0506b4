package orders;

import io.ottla.OttlaCluster;
import org.springframework.boot.test.context.TestConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.test.context.DynamicPropertyRegistrar;

@TestConfiguration
class KafkaConfiguration {
  @Bean
  OttlaCluster cluster() {
    return OttlaCluster.builder().topic("orders", 1).start();
  }

  @Bean
  DynamicPropertyRegistrar kafkaProperties(OttlaCluster cluster) {
    return registry -> registry.add("spring.kafka.bootstrap-servers", cluster::bootstrapServers);
  }
}

// Starts the image in the argument with the Kafka module of Testcontainers for Node.
import { KafkaContainer } from "@testcontainers/kafka";
import { Kafka, logLevel } from "kafkajs";

const container = await new KafkaContainer(process.argv[2]).withKraft().start();
const kafka = new Kafka({ brokers: [`${container.getHost()}:${container.getMappedPort(9093)}`], logLevel: logLevel.NOTHING });
const producer = kafka.producer();
await producer.connect();
await producer.send({ topic: "orders", messages: [{ value: "first-order" }] });
await producer.disconnect();
const consumer = kafka.consumer({ groupId: "shipping", maxWaitTimeInMs: 100 });
await consumer.subscribe({ topic: "orders", fromBeginning: true });
const order = await new Promise((resolve) => consumer.run({ eachMessage: async (m) => resolve(m) }));
await consumer.disconnect();
console.log("consumed", order.message.value.toString());
await container.stop();

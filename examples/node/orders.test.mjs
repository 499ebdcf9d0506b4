import assert from "node:assert/strict";
import { test } from "node:test";
import { Kafka, logLevel } from "kafkajs";
import { startCluster } from "ottla";

test("orders survive a killed leader", async (t) => {
  const cluster = await startCluster({ brokers: 3, topics: { orders: 1 } });
  t.after(cluster.close);
  const kafka = new Kafka({ brokers: cluster.brokers, logLevel: logLevel.NOTHING });
  await send(kafka, "coffee");
  await cluster.fault("kill", { leaderOf: "orders" });
  await send(kafka, "tea");
  assert.deepEqual(await read(kafka, 2), ["coffee", "tea"]);
});

test("a lost response duplicates an order", async (t) => {
  const cluster = await startCluster({ topics: { orders: 1 } });
  t.after(cluster.close);
  const kafka = new Kafka({ brokers: cluster.brokers, logLevel: logLevel.NOTHING });
  await cluster.fault("inject", { api: "Produce", count: 1, loseResponse: true });
  await send(kafka, "coffee");
  assert.deepEqual(await read(kafka, 2), ["coffee", "coffee"]);
});

async function send(kafka, value) {
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value }] });
  await producer.disconnect();
}

async function read(kafka, count) {
  const consumer = kafka.consumer({ groupId: "baristas", maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  const values = [];
  await new Promise((resolve, reject) => {
    async function eachMessage({ message }) {
      values.push(message.value.toString());
      if (values.length === count) {
        resolve();
      }
    }
    consumer.run({ eachMessage }).catch(reject);
    setTimeout(resolve, 60_000).unref();
  });
  await consumer.disconnect();
  return values;
}

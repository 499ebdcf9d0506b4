// Tests of users, ACLs and TLS.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Kafka, logLevel } from "kafkajs";
import { attachCluster, startCluster } from "ottla";

test("a user is denied and meets a fault", async (t) => {
  const owner = await startCluster({
    tls: true,
    users: { alice: "secret" },
    topics: { orders: 1, audit: 1 },
    allow: ["alice:Write:topic:*"],
    deny: ["alice:Write:topic:audit"],
  });
  t.after(owner.close);
  const cluster = await attachCluster(owner.labUrl);
  const producer = new Kafka({
    brokers: cluster.brokers,
    ssl: { ca: readFileSync(cluster.caFile) },
    sasl: { mechanism: "scram-sha-512", username: "alice", password: cluster.passwords.alice },
    logLevel: logLevel.NOTHING,
  }).producer();
  await producer.connect();
  t.after(() => producer.disconnect());
  const send = (topic) => producer.send({ topic, messages: [{ value: "coffee" }] });
  await send("orders");
  await assert.rejects(send("audit"), { type: "TOPIC_AUTHORIZATION_FAILED" });
  await cluster.fault("inject", { api: "Produce", error: "INVALID_RECORD" });
  await assert.rejects(send("orders"), { type: "INVALID_RECORD" });
  await cluster.close();
  await owner.fault("reset");
  await send("orders");
});

// Producers of KafkaJS with its defaults, whose send calls overlap; see clients.go.
const { once } = require("node:events");
const { Kafka } = require("kafkajs");

const [server, topic] = process.argv.slice(2);
const [count, valueBytes, recordsPerSecond, total] = process.argv.slice(4).map(Number);
const value = Buffer.alloc(valueBytes);
const burst = total > 0 ? 0 : 2000;
const recordsPerSend = Math.ceil(500_000 / valueBytes);
const results = { acknowledged: 0, failed: 0 };

/**
 * @param {import("kafkajs").Producer} producer
 * @param {number} id
 */
function write(producer, id) {
  const began = performance.now();
  let number = 0;
  let finished = 0;
  setInterval(() => {
    const due = burst + ((performance.now() - began) / 1000) * recordsPerSecond;
    const end = Math.min(due, total || finished + burst, number + recordsPerSend);
    const messages = [];
    for (; number < end; number++) {
      messages.push({ key: `${id}/${number}`, value });
    }
    if (messages.length === 0) {
      return;
    }
    /** @param {"acknowledged" | "failed"} result */
    const finish = (result) => {
      results[result] += messages.length;
      finished += messages.length;
    };
    producer.send({ topic, messages }).then(() => finish("acknowledged"), () => finish("failed"));
  }, 20);
}

async function main() {
  const kafka = new Kafka({ brokers: [server], clientId: topic });
  const producers = Array.from({ length: count }, () => kafka.producer());
  for (const producer of producers) {
    await producer.connect();
  }
  console.log("ready");
  await once(process.stdin, "data");
  producers.forEach(write);
  await once(process.stdin.resume(), "end");
  console.log(`${results.acknowledged} ${results.failed}`);
  process.exit(0);
}

main();

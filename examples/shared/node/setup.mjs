import { startCluster } from "ottla";

export default async function setup() {
  const cluster = await startCluster({ brokers: 3, topics: { orders: 1 } });
  process.env.OTTLA_URL = cluster.labUrl;
}

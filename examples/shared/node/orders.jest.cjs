const { afterEach, beforeAll, expect, test } = require("@jest/globals");
const { attachCluster } = require("ottla");

let cluster;
beforeAll(async () => {
  cluster = await attachCluster(process.env.OTTLA_URL);
});
afterEach(() => cluster.fault("reset"));

test.each(["kill", "freeze"])("%s finds the broker running", async (action) => {
  expect((await cluster.fault("status", { node: 1 })).state).toBe("running");
  expect((await cluster.fault(action, { node: 1 })).state).not.toBe("running");
});

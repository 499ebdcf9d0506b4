// Tests that fail or hang on purpose. wrappers_linux_test.go looks at what they print and leave.
import assert from "node:assert/strict";
import { test } from "node:test";
import { startCluster } from "ottla";

test("fails", async (t) => {
  const cluster = await startCluster({ settings: { "metric.reporters": "example.Reporter" } });
  t.after(cluster.close);
  assert.fail("on purpose");
});

test("hangs", async () => {
  const cluster = await startCluster();
  console.log("hanging with", cluster.directory);
  await new Promise((resolve) => setTimeout(resolve, 600_000));
});

export default { test: { globalSetup: "./setup.mjs", include: ["*.vitest.mjs"], hookTimeout: 30_000 } };

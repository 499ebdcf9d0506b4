export default { globalSetup: "./setup.mjs", testMatch: ["**/*.jest.cjs"], testTimeout: 30_000 };

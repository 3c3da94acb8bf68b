export default { test: { setupFiles: ["./trizone.js"] } };

module.exports = { setupFiles: ["./trizone.js"] };

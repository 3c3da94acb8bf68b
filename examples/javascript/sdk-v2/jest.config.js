module.exports = { setupFiles: ["./trizone.js", "./trizone-v2.js"] };

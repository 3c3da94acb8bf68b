module.exports = { setupFiles: ["./advanced-setup.js"], setupFilesAfterEnv: ["jest-dynalite/withDb"] };

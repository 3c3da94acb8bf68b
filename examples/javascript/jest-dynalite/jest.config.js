module.exports = { preset: "jest-dynalite" };

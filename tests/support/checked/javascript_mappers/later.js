// A library that waits before it sends. The test installs it into node_modules.
exports.sendLater = async (client, command) => {
  await new Promise(setImmediate);
  await new Promise(setImmediate);
  return client.send(command);
};

// Uses Dynamoose. A comment "finds KIND" marks each line that has a bug.
const dynamoose = require("dynamoose");

const Jar = dynamoose.model("jars", { id: String, n: Number }, { create: false, waitForActive: false });
const scan = () => Jar.scan().consistent();

exports.save = (id) => Jar.update({ id }, { n: 0 });
exports.adders = {
  returned: async (id) => Jar.update({ id }, { $ADD: { n: 1 } }), // finds lost-reply
  async awaited(id) {
    await Jar // finds lost-reply
      .update({ id }, { $ADD: { n: 1 } });
  },
  callback: (id) => new Promise((done) => Jar.update({ id }, { $ADD: { n: 1 } }, done)), // finds lost-reply
  swallowed(id) {
    return dynamoose.transaction([Jar.transaction.update({ id }, { n: 1 })]).catch(() => {}); // finds conflict
  },
};
exports.readers = {
  onePage: async () => (await scan().exec()).map((jar) => jar.id), // finds short-page
  chained: () => scan().exec().then((jars) => [...jars]), // finds short-page
  counted: () => scan().count().exec(), // finds short-page
  all: async () => [...(await scan().all().exec())],
  whole: () => scan().exec(),
  async withKey() {
    const jars = await scan().exec();
    return { data: [...jars], next: jars.lastKey };
  },
  async followed() {
    const jars = [];
    let key;
    do {
      const page = await scan().startAt(key).exec();
      jars.push(...page);
      key = page.lastKey;
    } while (key);
    return jars;
  },
};
exports.writers = {
  async forgotten(items) {
    await Jar.batchPut(items); // finds unprocessed
  },
  handedOn: (items) => Jar.batchPut(items),
  async repeated(items) {
    while (items.length) items = (await Jar.batchPut(items)).unprocessedItems;
  },
};

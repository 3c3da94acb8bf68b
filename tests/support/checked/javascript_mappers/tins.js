// Uses ElectroDB. A comment "finds KIND" marks each line that has a bug.
const { DynamoDBClient } = require("@aws-sdk/client-dynamodb");
const { Entity } = require("electrodb");

const schema = {
  model: { entity: "tin", version: "1", service: "shop" },
  attributes: { name: { type: "string" }, n: { type: "number" } },
  indexes: { byName: { pk: { field: "id", composite: ["name"] } } },
};
const Tin = new Entity(schema, { client: new DynamoDBClient(), table: "tins" });
const tins = (items) => items.map(({ id }) => ({ name: id }));

exports.save = (name) => Tin.put({ name }).go();
exports.adders = {
  returned: (name) => Tin.update({ name }).add({ n: 1 }).go(), // finds lost-reply
};
exports.readers = {
  onePage: async () => (await Tin.scan.go()).data, // finds short-page
  byKeys: async () => (await Tin.get([..."abc"].map((name) => ({ name }))).go()).data, // finds unprocessed
  all: () => Tin.scan.go({ pages: "all" }).then(({ data }) => data),
  three: async () => (await Tin.scan.go({ count: 3 })).data,
  async whole() {
    const page = await Tin.scan.go();
    return page;
  },
  async withCursor() {
    const { data, cursor: next } = await Tin.scan.go();
    return { data, next };
  },
};
exports.writers = {
  async forgotten(items) {
    await Tin.put(tins(items)).go(); // finds unprocessed
  },
  async handedOn(items) {
    const { unprocessed } = await Tin.put(tins(items)).go();
    return unprocessed;
  },
};

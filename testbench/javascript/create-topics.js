// Creates topics with kafkajs, each with a new admin client: BOOTSTRAP PREFIX COUNT.
const { Kafka, logLevel } = require("kafkajs");

const [bootstrap, prefix, count] = process.argv.slice(2);

async function main() {
  for (let number = 0; number < Number(count); number++) {
    const admin = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.NOTHING }).admin();
    try {
      await admin.connect();
      await admin.createTopics({ topics: [{ topic: `${prefix}-${number}`, replicationFactor: 2 }], waitForLeaders: false });
      console.log("created");
    } catch (error) {
      console.log("failed", (error.errors ?? [error]).map((it) => it.type ?? it.message).join());
    }
    await admin.disconnect();
  }
}

main();

// kafkajs creates topics for the scenario `unnoticed`. The arguments and the output are those of `testbench/go/admin`.
const dns = require("node:dns");
const fs = require("node:fs");
const net = require("node:net");
const { Kafka, logLevel } = require("kafkajs");

const PATIENCE = 90_000;
const [login, bootstraps, prefix] = process.argv.slice(3);

// The brokers listen only on IPv4, and on a busy machine Node.js would give that up for IPv6.
dns.setDefaultResultOrder("ipv4first");
net.setDefaultAutoSelectFamily(false);

const read = (file) => fs.readFileSync(file, "utf8");
const credentials =
  login === "mtls"
    ? { ssl: { ca: read("ca.pem"), cert: read("client.crt"), key: read("client.key") } }
    : { sasl: { mechanism: "scram-sha-512", username: "worker", password: "users-secret" } };

async function create(bootstrap, topic) {
  const timeouts = { connectionTimeout: PATIENCE, authenticationTimeout: PATIENCE, requestTimeout: PATIENCE };
  const settings = { brokers: [bootstrap], logLevel: logLevel.NOTHING, ...timeouts, ...credentials };
  const admin = new Kafka(settings).admin();
  let end;
  try {
    await admin.connect();
    const topics = [{ topic, numPartitions: 1, replicationFactor: 1 }];
    end = (await admin.createTopics({ topics, waitForLeaders: false, timeout: PATIENCE })) ? "ok" : "failed: it exists";
  } catch (error) {
    end = `failed ${(error.errors ?? [error]).map((cause) => cause.type ?? cause.message).join()}`;
  }
  await admin.disconnect();
  return end;
}

async function main() {
  for (const [number, bootstrap] of bootstraps.split(",").entries()) {
    console.log(await create(bootstrap, `${prefix}-${number}`));
  }
}

main();

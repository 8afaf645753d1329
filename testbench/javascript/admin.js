// kafkajs creates topics for the scenario `unnoticed`. The arguments and the output are those of `testbench/go/admin`.
const fs = require("node:fs");
const net = require("node:net");
const tls = require("node:tls");
const { Kafka, logLevel } = require("kafkajs");

const PATIENCE = 90_000;
const [login, open, bootstraps, prefix] = process.argv.slice(3);

const read = (file) => fs.readFileSync(file, "utf8");
const credentials =
  login === "mtls"
    ? { ssl: { ca: read("ca.pem"), cert: read("client.crt"), key: read("client.key") } }
    : { sasl: { mechanism: "scram-sha-512", username: "worker", password: "users-secret" } };

async function create(bootstrap, topic) {
  const closed = new Set();
  const socketFactory = ({ host, port, ssl, onConnect }) => {
    if (!open.split(",").includes(`${host}:${port}`)) {
      closed.add(`${host}:${port}`);
      throw new Error("the firewall does not open this port");
    }
    const address = { host, port, family: 4 };
    return ssl ? tls.connect({ ...address, ...ssl }, onConnect) : net.connect(address, onConnect);
  };
  const timeouts = { connectionTimeout: PATIENCE, authenticationTimeout: PATIENCE, requestTimeout: PATIENCE };
  const settings = { brokers: [bootstrap], logLevel: logLevel.NOTHING, socketFactory, ...timeouts, ...credentials };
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
  return closed.size > 0 ? `failed at the firewall: ${[...closed]}` : end;
}

async function main() {
  for (const [number, bootstrap] of bootstraps.split(",").entries()) {
    console.log(await create(bootstrap, `${prefix}-${number}`));
  }
}

main();

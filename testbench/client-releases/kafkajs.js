// Uses brokers as README.md describes, with kafkajs.
const fs = require("fs");
const { Kafka, logLevel } = require("kafkajs");

const topic = "releases";
const withinMilliseconds = 30000;
const mechanisms = { plain: "plain", scram: "scram-sha-512" };

async function use(group, login, address) {
  const settings = { brokers: [address], logLevel: logLevel.NOTHING };
  if (login === "mtls") {
    const certificate = fs.readFileSync("certificate.pem");
    settings.ssl = { ca: [certificate], cert: certificate, key: fs.readFileSync("key.pem"), servername: "localhost" };
  } else if (login !== "none") {
    settings.sasl = { mechanism: mechanisms[login], username: "client", password: "client-secret" };
  }
  const kafka = new Kafka(settings);
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: [{ value: group }] });
  const consumer = kafka.consumer({ groupId: group, maxWaitTimeInMs: 500 });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  const offset = await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, (event) => reject(event.payload.error));
    const eachMessage = async ({ message }) => {
      if (message.value.toString() === group) {
        resolve(Number(message.offset));
      }
    };
    consumer.run({ autoCommit: false, eachMessage }).catch(reject);
  });
  await consumer.commitOffsets([{ topic, partition: 0, offset: String(offset + 1) }]);
  return "ok";
}

for (const argument of process.argv.slice(2)) {
  const [group, login, address] = argument.split(",");
  const limit = new Promise((resolve) => setTimeout(resolve, withinMilliseconds, "timed out"));
  const result = use(group, login, address).catch((error) => String(error).replace(/\s+/g, " "));
  Promise.race([result, limit]).then((text) => console.log(group, text));
}
process.stdin.on("end", () => process.exit(0)).resume();

// Starts an image with Testcontainers' Kafka module. Given a key store in PEM, the broker gets a
// SASL_SSL listener. Prints the broker's address, and stops it when the input ends.
const { KafkaContainer } = require("@testcontainers/kafka");
const [image, keystore] = process.argv.slice(2);

const kafka = new KafkaContainer(image);
const port = keystore ? 9096 : 9093;
if (keystore) {
  kafka.withSaslSslListener({
    port,
    sasl: { mechanism: "SCRAM-SHA-512", user: { name: "alice", password: "secret" } },
    keystore: { content: keystore, passphrase: "unused" },
  });
}
kafka.start().then((started) => {
  console.log(`${started.getHost()}:${started.getMappedPort(port)}`);
  process.stdin.on("end", () => started.stop()).resume();
});

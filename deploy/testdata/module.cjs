// Prints how Testcontainers' Kafka module for Node starts a container, in the mode plain or sasl.
// The module is the real one. The package testcontainers, which talks to Docker, is replaced.
const [image, mode] = process.argv.slice(2);

class GenericContainer {
  environment = {};
  constructor(name) { this.imageName = { tag: name.split(":")[1] }; }
  withEnvironment(more) { Object.assign(this.environment, more); return this; }
}
for (const name of ["ExposedPorts", "StartupTimeout", "Entrypoint", "Command", "CopyContentToContainer"]) {
  GenericContainer.prototype["with" + name] = function () { return this; };
}
require.cache[require.resolve("testcontainers")] = {
  loaded: true,
  exports: { GenericContainer, AbstractStartedContainer: class {}, RandomUuid: class {}, Wait: { forLogMessage() {} } },
};

const kafka = new (require("@testcontainers/kafka").KafkaContainer)(image);
if (mode === "sasl") {
  kafka.withSaslSslListener({
    port: 9096,
    sasl: { mechanism: "SCRAM-SHA-512", user: { name: "alice", password: "secret" } },
    keystore: { content: "", passphrase: "unused" },
  });
}
const container = {
  getHost: () => "localhost",
  getMappedPort: (port) => port,
  copyContentToContainer([script]) {
    console.log(JSON.stringify({ Env: kafka.environment, Shell: "bash", Script: script.content }));
    return new Promise(() => {}); // the module would go on to wait for the ports
  },
};
kafka.beforeContainerCreated().then(() => kafka.containerStarted(container, { hostname: "localhost" }));

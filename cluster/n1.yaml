# Node n1 of the local cluster. Every key: docs/reference/config.md, or `balsa start --help`.
node:
  id: n1
  data-dir: data/n1

cluster:
  voters: { n1: 127.0.0.1:7201, n2: 127.0.0.1:7202, n3: 127.0.0.1:7203 }
  clients: { n1: 127.0.0.1:7101, n2: 127.0.0.1:7102, n3: 127.0.0.1:7103 }

listen:
  client: 127.0.0.1:7101
  peer: 127.0.0.1:7201
  http: 127.0.0.1:7301 # /metrics, /livez, /readyz, /records
  kafka: 127.0.0.1:7501 # for Kafka clients, such as kcat

auto.create.topics.enable: true # a Kafka client creates a topic by using it

log:
  segment.bytes: 8MiB # small, so that segments are seen to fill and to be sealed

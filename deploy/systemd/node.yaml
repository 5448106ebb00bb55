# /etc/balsa/node.yaml on the machine of n1. On the others, node.id and two files of tls differ.
# Every key: docs/reference/config.md, or `balsa start --help`.
node:
  id: n1
  data-dir: /var/lib/balsa

cluster:
  voters: { n1: balsa1.example:7201, n2: balsa2.example:7201, n3: balsa3.example:7201 }
  clients: { n1: balsa1.example:7101, n2: balsa2.example:7101, n3: balsa3.example:7101 }

# Not at the names above: Debian gives a machine's own name an address that only it can reach.
listen:
  client: 0.0.0.0:7101
  peer: 0.0.0.0:7201
  http: 0.0.0.0:7301 # /metrics, /livez, /readyz, /records
  kafka: 0.0.0.0:7501 # for Kafka clients; without them, delete this line on all nodes

# Made by `balsa certs create`. A node uses new files without a restart.
tls: { cert: /etc/balsa/n1.crt, key: /etc/balsa/n1.key, ca: /etc/balsa/ca.crt }

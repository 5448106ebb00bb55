# Three nodes on one machine, each with its own volume. In this directory:
#   docker compose up --detach
#   docker compose exec n1 balsa status
# Programs on the same network connect to n1:7101, n2:7101 and n3:7101, and Kafka clients to port
# 7501 of the same names. No port is published, and nothing is encrypted within this network.
name: balsa

x-node: &node
  image: balsa
  # n1 builds the image for all three. A registry may have a stranger's of that name.
  pull_policy: never
  # A node that was removed from the cluster ends with 0, and stays down.
  restart: on-failure
  # A leader hands over before it stops.
  stop_grace_period: 1m

x-settings: &settings
  BALSA_DATA_DIR: /data/log
  BALSA_VOTERS: n1=n1:7201,n2=n2:7201,n3=n3:7201
  BALSA_CLIENTS: n1=n1:7101,n2=n2:7101,n3=n3:7101
  BALSA_LISTEN_HTTP: 0.0.0.0:7301
  BALSA_LISTEN_KAFKA: 0.0.0.0:7501
  BALSA_INSECURE: "true"
  # For commands in the containers.
  BALSA_ENDPOINTS: n1:7101,n2:7101,n3:7101

services:
  n1:
    <<: *node
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    environment: { <<: *settings, BALSA_NODE_ID: n1 }
    volumes: ["n1:/data"]
  n2:
    <<: *node
    environment: { <<: *settings, BALSA_NODE_ID: n2 }
    volumes: ["n2:/data"]
  n3:
    <<: *node
    environment: { <<: *settings, BALSA_NODE_ID: n3 }
    volumes: ["n3:/data"]

volumes:
  n1:
  n2:
  n3:

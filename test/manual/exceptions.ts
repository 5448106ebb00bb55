/** For each page, this maps some words that only one of its shell blocks has to a note. */
type Exceptions = Readonly<Record<string, Readonly<Record<string, string>>>>;

const FAULTS = "test/manual/faults.system.test.ts";
const KUBERNETES = "test/kubernetes/tasks";
const LAB_RUN = "test/labs/run/commands.graded.test.ts";
const PYTHON = "test/examples/client.python.test.ts";
const README = "test/manual/readme.system.test.ts";
const TERMINALS = "test/manual/second-terminal.system.test.ts";

/** These blocks need more than one shell that runs them in order. The note says what runs them. */
export const RUN_ELSEWHERE: Exceptions = {
  "README.md": {
    "&& npm start": ".ci/run",
    "&& npm test": ".ci/run",
    "kill leader": README,
  },
  "docs/guide/state-machine.md": { "node accounts.mjs": "test/manual/programs.system.test.ts" },
  "docs/guide/grpc.md": { "pip install": PYTHON, "4-worker.py": PYTHON },
  "docs/guide/kafka.md": { "pip install": PYTHON },
  "docs/guide/http.md": { "text/event-stream": TERMINALS },
  "docs/guide/kubernetes.md": {
    "create namespace": KUBERNETES,
    "security.yaml": KUBERNETES,
    "balsa:next": KUBERNETES,
    "members replace": KUBERNETES,
    "members add": KUBERNETES,
    "members remove": KUBERNETES,
    "--cascade=orphan": KUBERNETES,
    "backup.schedule": KUBERNETES,
    "balsa restore": KUBERNETES,
    "maintenance=true": KUBERNETES,
    "maintenance=false": KUBERNETES,
    "monitoring.podMonitor": KUBERNETES,
    "kubectl apply": KUBERNETES,
    "--take-ownership": KUBERNETES,
  },
  "docs/guide/rescue.md": { "--dry-run": FAULTS, "rescue data/n1\n": FAULTS },
  "docs/guide/shipping-logs.md": { "pip install": PYTHON, "-F app.log": TERMINALS },
  "docs/guide/troubleshooting.md": { "balsa repair": FAULTS },
  "docs/guide/your-own-cluster.md": { "-- run\n": LAB_RUN, "--kills": LAB_RUN },
  "docs/internals/testing.md": { "balsa sim search": FAULTS },
  "docs/reference/chaos.md": { "balsa chaos run": FAULTS },
  "docs/reference/kafka.md": { "balsa group list": PYTHON },
};

const ROOT = "It needs root and systemd, and changes the machine.";
const LAB = "It uses a student's files in the checkout. test/labs tests the labs in other folders.";
const NEWEST =
  "It installs whichever versions are newest. test/package/installing.system.test.ts runs the " +
  "page's test with the locked versions.";

/** No test runs these blocks as they are written. The note says why. */
export const NOT_RUN: Exceptions = {
  "docs/guide/deploy.md": {
    useradd: ROOT,
    "systemctl enable": ROOT,
    "docker run": "It pulls from Docker Hub, and writes to the user's image and volume `balsa`.",
    "docker compose": "It needs Compose and Docker Hub. test/containers uses the file's settings.",
  },
  "docs/guide/kafka.md": { mvn: "It needs a JDK and Maven, which CI does not install." },
  "docs/guide/labs.md": { "start vote": LAB, "check vote": LAB, "watch vote": LAB },
  "docs/guide/log-lab.md": { "start log": LAB },
  "docs/guide/kafka-migration.md": {
    "connect-mirror-maker": "It needs a release and a cluster of Kafka.",
  },
  "docs/guide/raft-lab.md": { "start raft": LAB },
  "docs/guide/teaching.md": {
    "npm ci": "It replaces the packages of the checkout, which the other tests are using.",
    "handed-in": LAB,
  },
  "docs/guide/testing-with-containers.md": { "run containers.test": NEWEST },
  "docs/guide/testing-with-processes.md": { "run orders.test": NEWEST },
  "docs/guide/upgrading.md": { "systemctl stop": ROOT },
  "docs/internals/testing.md": {
    "tool -- search": "It takes minutes and up to 6 GiB. The long tests search the small bounds.",
  },
  "docs/reference/maelstrom.md": { "maelstrom test": "It needs Maelstrom and a JDK." },
};

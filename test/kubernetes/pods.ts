// Stands in for the kubelet, DNS and a provisioner of volumes, inside the namespaces of `run`. Each
// pod gets its own network, a read-only root with its volumes, and the checkout as its image.
// An image with the tag `missing` cannot be pulled.
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { appendFileSync, chownSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import type { IPersistentVolumeClaim, IPod, ISecret, IVolume } from "kubernetes-models/v1";
import { environmentOf, expand } from "../deploy/environments.ts";

const { STATE, CHECKOUT, TOKEN } = process.env;
const addresses = new Map<string, string>();
const processes = new Map<string, ChildProcess>();
const stopping = new Set<ChildProcess>();
/** What OpenShift gives a pod that names no ids. */
const CHOSEN_IDS = { runAsUser: 1_000_680_000, runAsGroup: 0, fsGroup: 1_000_680_000 };

async function api<Reply>(path: string, method = "GET", body?: object): Promise<Reply> {
  const type = method === "PATCH" ? "strategic-merge-patch+json" : "json";
  const headers = { authorization: `Bearer ${TOKEN}`, "content-type": `application/${type}` };
  const request = { method, headers, body: JSON.stringify(body) };
  const response = await fetch(`https://127.0.0.1:6443/api/v1/${path}`, request);
  if (!response.ok) {
    throw new Error(`${method} ${path}: ${await response.text()}`);
  }
  return (await response.json()) as Reply;
}

async function provision({ metadata, spec }: IPersistentVolumeClaim): Promise<void> {
  if (spec.volumeName !== undefined) return;

  const { name, namespace, uid } = metadata;
  await api("persistentvolumes", "POST", {
    metadata: { name: uid },
    spec: {
      accessModes: spec.accessModes,
      storageClassName: spec.storageClassName,
      capacity: spec.resources.requests,
      claimRef: { name, namespace, uid },
      hostPath: { path: `${STATE}/volumes/${uid}` },
    },
  });
}

/** Returns the address of a pod, which is also the name of its network namespace. */
function connect({ metadata: { name, namespace }, spec: { subdomain } }: IPod): string {
  const known = addresses.get(`${namespace}/${name}`);
  if (known !== undefined) return known;

  const number = addresses.size + 2;
  const address = `10.1.0.${number}`;
  addresses.set(`${namespace}/${name}`, address);
  const script = `ip netns add ${address}
    ip link add pod${number} up master pods type veth peer name eth0 netns ${address}
    ip -n ${address} address add ${address}/24 dev eth0
    ip -n ${address} link set eth0 up
    ip -n ${address} link set lo up`;
  execFileSync("sh", ["-ec", script]);

  if (subdomain !== undefined) {
    const hosts = [`${name}.${subdomain}.${namespace}.svc`, `${subdomain}.${namespace}.svc`];
    const lines = hosts.map((host) => `${address} ${host} ${host}.cluster.local\n`);
    appendFileSync(`${STATE}/etc/hosts`, lines.join(""));
  }
  return address;
}

async function folderOf({ metadata }: IPod, volume: IVolume, group: number): Promise<string> {
  const { name, secret, configMap, persistentVolumeClaim: claim } = volume;
  const path =
    (secret && `secrets/${secret.secretName}`) ??
    (configMap && `configmaps/${configMap.name}`) ??
    `persistentvolumeclaims/${claim.claimName}`;
  const source = await api<ISecret>(`namespaces/${metadata.namespace}/${path}`);
  const folder = `${STATE}/volumes/${claim ? source.metadata.uid : `${metadata.uid}-${name}`}`;

  mkdirSync(folder, { recursive: true, mode: 0o770 });
  chownSync(folder, 0, group);
  for (const [file, data] of Object.entries(source.data ?? {})) {
    writeFileSync(`${folder}/${file}`, data, {
      encoding: secret ? "base64" : "utf8",
      mode: (secret ?? configMap).defaultMode,
    });
    chownSync(`${folder}/${file}`, 0, group);
  }
  return folder;
}

/** Writes the script `enter`, which runs a command in the pod, and starts the pod's own with it. */
async function start(pod: IPod): Promise<ChildProcess> {
  const { name, namespace, uid } = pod.metadata;
  const [{ env, volumeMounts, command = ["balsa", "start"] }] = pod.spec.containers;
  const { runAsUser, runAsGroup, fsGroup } = { ...CHOSEN_IDS, ...pod.spec.securityContext };
  const environment = environmentOf(env, name, namespace);
  const variables = Object.entries(environment).map(([key, value]) => `'${key}=${value}'`);

  const mounts: string[] = [];
  for (const mount of volumeMounts) {
    const volume = pod.spec.volumes.find((one) => one.name === mount.name);
    const mode = mount.readOnly ? "ro" : "rw";
    const source = await folderOf(pod, volume, fsGroup);
    mounts.push(`mount -m -o bind,${mode} ${source} .${mount.mountPath}`);
  }

  const folder = `${STATE}/pods/${uid}`;
  mkdirSync(`${folder}/root`, { recursive: true, mode: 0o755 });
  const script = `#!/usr/bin/env -S nsenter --net=/run/netns/${connect(pod)} unshare --mount sh -e
    umask 022
    mount -t tmpfs -o mode=755 root ${folder}/root
    cd ${folder}/root
    ln -s usr/bin usr/lib usr/lib64 .
    for path in /usr /dev /proc; do mount -m -o rbind,ro $path .$path; done
    mount -m -o bind,ro ${STATE}/etc etc
    mount -m -o bind,ro ${CHECKOUT} balsa
    modules=$(realpath ${CHECKOUT}/node_modules) # It may be a link.
    mount -m -o bind,ro $modules .$modules
    mount -m -o bind,ro $(dirname ${process.execPath}) node
    ${mounts.join("\n")}
    exec chroot --userspec=${runAsUser}:${runAsGroup} --groups=${fsGroup} . env -i \
      PATH=/node:/balsa/bin:/usr/bin BALSA_DATA_DIR=/data/log ${variables.join(" ")} "$@"`;
  writeFileSync(`${folder}/enter`, script, { mode: 0o755 });

  const words = command.map((word) => expand(word, environment));
  const child = spawn("unshare", ["--pid", "--fork", "--mount-proc", `${folder}/enter`, ...words]);
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (data) => appendFileSync(`${STATE}/logs/${namespace}.${name}`, data));
  }
  return child;
}

/** Only the first process gets the signals. When it ends, the kernel kills the others. */
function stop(child: ChildProcess, deadline: string): void {
  const first = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8");
  if (first === "") return;

  if (Date.now() > Date.parse(deadline)) {
    process.kill(Number(first), "SIGKILL");
  } else if (!stopping.has(child)) {
    stopping.add(child);
    process.kill(Number(first), "SIGTERM");
  }
}

async function passesProbe(pod: IPod): Promise<boolean> {
  const [{ readinessProbe, ports }] = pod.spec.containers;
  if (readinessProbe === undefined) return true;

  const { scheme, port, path } = readinessProbe.httpGet;
  const { containerPort } = ports.find(({ name }) => name === port);
  // A kubelet does not verify the certificate either.
  const options = { rejectUnauthorized: false, signal: AbortSignal.timeout(5000) };
  return new Promise((resolve) => {
    get(`${scheme}://${connect(pod)}:${containerPort}${path}`, options, (response) =>
      resolve(response.resume().statusCode === 200),
    ).on("error", () => resolve(false));
  });
}

async function reconcile(pod: IPod): Promise<void> {
  const { name, namespace, uid, deletionTimestamp } = pod.metadata;
  const path = `namespaces/${namespace}/pods/${name}`;
  const child = processes.get(uid);
  const isRunning = child?.exitCode === null && child.signalCode === null;

  if (deletionTimestamp !== undefined) {
    if (!isRunning) {
      await api(path, "DELETE", { gracePeriodSeconds: 0, preconditions: { uid } });
    } else {
      stop(child, deletionTimestamp);
    }
    return;
  }
  if (pod.spec.nodeName === undefined || /Succeeded|Failed/.test(pod.status.phase)) return;
  if (pod.spec.containers[0].image.endsWith(":missing")) return;

  let phase = "Running";
  if (!isRunning && child !== undefined && pod.spec.restartPolicy === "Never") {
    phase = child.exitCode === 0 ? "Succeeded" : "Failed";
  } else if (!isRunning) {
    processes.set(uid, await start(pod));
  }

  const ready = isRunning && (await passesProbe(pod)) ? "True" : "False";
  const before = pod.status.conditions.find(({ type }) => type === "Ready")?.status;
  if (!isRunning || ready !== before) {
    const podIP = connect(pod);
    const conditions = [{ type: "Ready", status: ready }];
    await api(`${path}/status`, "PATCH", {
      metadata: { uid },
      status: { phase, podIP, conditions },
    });
  }
}

/** What fails, such as a pod whose secret is missing, is tried again in the next round. */
async function forEach<Item>(path: string, act: (item: Item) => Promise<void>): Promise<void> {
  const { items } = await api<{ items: Item[] }>(path);
  await Promise.all(items.map((item) => act(item).catch(console.error)));
}

process.umask(0o002);
for (;;) {
  await forEach("persistentvolumeclaims", provision).catch(console.error);
  await forEach("pods", reconcile).catch(console.error);
  await sleep(1000);
}

import { LogError } from "../../../common/errors.ts";
import { partitionName, type TopicName } from "../../../common/partition-name.ts";
import { ClientProcess } from "../calls/client-process.ts";
import type { Simulation } from "../cluster/simulation.ts";
import type { SharedTopic, Tenure } from "../observations/programs-record.ts";

/** A member takes this long to give a partition up, so that an early takeover would overlap. */
const REVOKING_MS = 100;
/** Each change must have led to even shares in this time, which allows for a change of leader. */
const SETTLED_MS = 15_000;

/**
 * Lets members of a group join, die and leave in a cluster without faults. It records when each of
 * them has had which partition, as `position` and `onRevoked` tell its program.
 */
export async function shareTopic(
  simulation: Simulation,
  topic: TopicName,
  partitions: number,
): Promise<SharedTopic> {
  const tenures: Tenure[] = [];
  const failures: string[] = [];
  const calm: SharedTopic["calm"][number][] = [];
  const live = new Map<string, Member>();

  const settle = async (): Promise<void> => {
    const isEven = (): boolean => {
      const held = tenures.filter(({ untilMs }) => untilMs === undefined);
      const shares = [...live.keys()].map((name) => held.filter((one) => one.member === name));
      const sizes = shares.map(({ length }) => length);
      return shares.flat().length === partitions && Math.max(...sizes) - Math.min(...sizes) <= 1;
    };
    await simulation.runUntil(isEven, SETTLED_MS);
    calm.push({ timeMs: simulation.time.nowMs, members: [...live.keys()] });
    await simulation.runFor(1);
  };
  const join = (name: string) =>
    live.set(name, startMember(simulation, name, topic, { failures, tenures }));
  const end = (name: string, how: keyof Member): void => {
    live.get(name)?.[how]();
    live.delete(name);
  };

  join("m1");
  await settle();
  join("m2");
  join("m3");
  await settle();
  end("m1", "kill");
  await settle();
  end("m3", "stop");
  await settle();
  end("m2", "kill");
  return { partitions, tenures, calm, failures };
}

interface Member {
  kill(): void;
  stop(): void;
}

function startMember(
  simulation: Simulation,
  member: string,
  topic: TopicName,
  { failures, tenures }: { readonly failures: string[]; readonly tenures: Tenure[] },
): Member {
  const host = new ClientProcess(simulation, simulation.fork());
  const stop = new AbortController();
  const release = (partition?: number): void => {
    for (const tenure of tenures) {
      const isMeant =
        tenure.member === member && tenure.partition === (partition ?? tenure.partition);
      if (isMeant) tenure.untilMs ??= simulation.time.nowMs;
    }
  };
  host.process.onEnd.add(() => release());

  const main = async (): Promise<void> => {
    const client = await host.connect({ endpoints: simulation.members.map((one) => one.nodeId) });
    const group = client.log(topic).group("shared", { onTrimmed: "skip-to-start" });
    await group.work(() => undefined, {
      signal: stop.signal,
      position: async (partition) => {
        tenures.push({ member, partition, fromMs: simulation.time.nowMs });
        const name = partitionName(topic, partition);
        // Reading the records would cost time, and other members do that during the faults.
        const { highWatermark } = await client.log(name).offsets();
        return { logId: group.logId ?? "", offset: highWatermark };
      },
      onRevoked: (partition) => host.sleep(REVOKING_MS).then(() => release(partition)),
    });
  };

  void main()
    .catch((thrown: unknown) => failures.push(`${member} fails: ${LogError.from(thrown).message}`))
    .then(() => host.process.end());
  return { kill: () => host.process.end(), stop: () => stop.abort() };
}

/** The leader's half of the relay: it serves a call of `RelayKafka` like a client's connection. */
import { LogError } from "../common/errors.ts";
import { ALL_RIGHTS } from "../common/rights.ts";
import type { RelayKafkaCall, ServiceContext } from "../service/context.ts";
import type { KafkaConnection, KafkaSocket } from "./connection.ts";
import { GatheredWrites } from "./gathered-writes.ts";

export function serveRelayed(
  { calls, scheduler }: ServiceContext,
  call: RelayKafkaCall,
  connect: (socket: KafkaSocket) => KafkaConnection,
): void {
  let isOver = false;
  let hasRoom = true;
  const output = new GatheredWrites(scheduler, (content) => {
    if (!isOver && !call.cancelled) hasRoom = call.write({ content });
  });

  const end = (error?: LogError): void => {
    if (isOver) return;
    output.flush();
    isOver = true;
    connection.closed();
    if (!call.cancelled) call.end(error);
  };

  const connection = connect({
    remote: "relay",
    write: (bytes) => {
      output.push(bytes);
      return hasRoom;
    },
    pause: () => call.pause(),
    resume: () => call.resume(),
    end,
    destroy: () => end(new LogError("UNAVAILABLE", "a request cannot be read or kept")),
    used: () => undefined,
    identify: () => ({ identity: "relay", rights: call.rights ?? ALL_RIGHTS }),
  });
  connection.isRelay = true;

  call.listen({
    message: (received) => {
      if (received instanceof LogError) end(received);
      else connection.receive(received.content);
    },
    drain: () => {
      hasRoom = true;
      connection.drained();
    },
    end,
  });

  const signal = calls.track(call, "append");
  const stop = (): void => end(LogError.from(signal.reason));
  if (signal.aborted) stop();
  else signal.addEventListener("abort", stop);
}

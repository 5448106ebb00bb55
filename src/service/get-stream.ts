import { accept, type ServerDuplex } from "../wire/call-network.ts";
import type { GetRequest, GetResponse } from "../wire/messages/log-messages.ts";
import type { Received } from "../wire/method.ts";
import type { ServiceContext } from "./context.ts";
import { answerBytes, getKey } from "./keys.ts";

/** Handles `GetStream`: serves `Get` requests one at a time. The first failure ends the stream. */
export function getStream(
  context: ServiceContext,
  call: ServerDuplex<GetRequest, GetResponse>,
): void {
  const signal = context.calls.track(call);
  const share = context.readers.shareOf(call);
  let isOver = false;
  let answered = Promise.resolve();

  const end = (thrown?: unknown): void => {
    if (!isOver && !call.cancelled) call.end(thrown);
    isOver = true;
  };

  const answer = async (request: Received<GetRequest>): Promise<void> => {
    const response = await getKey(context, accept(request), signal);
    if (isOver) return;
    const bytes = answerBytes(response);
    share.queued(bytes);
    // The node reads no further request while the caller leaves answers unread.
    if (call.write(response, () => share.sent(bytes))) call.resume();
  };

  call.listen({
    message: (request) => {
      if (isOver) return;
      call.pause();
      answered = answer(request).catch(end);
    },
    drain: () => call.resume(),
    end: () => void answered.then(() => end()),
  });

  if (signal.aborted) end(signal.reason);
  else signal.addEventListener("abort", () => end(signal.reason));
}

// This file has the streams that answer one request after another, as a unary call would.
import { accept, type ServerDuplex } from "../wire/call-network.ts";
import type {
  GetRequest,
  GetResponse,
  ReadRequest,
  ReadResponse,
} from "../wire/messages/log-messages.ts";
import type { Received } from "../wire/method.ts";
import type { ServiceContext } from "./context.ts";
import { answerBytes, getKey } from "./keys.ts";
import { readPage, type SizedResponse } from "./read.ts";
import type { ReaderShare } from "./reader-budget.ts";

export function getStream(
  context: ServiceContext,
  call: ServerDuplex<GetRequest, GetResponse>,
): void {
  answerEach(context, call, async (request, signal) => {
    const response = await getKey(context, request, signal);
    return { response, bytes: answerBytes(response) };
  });
}

export function readStream(
  context: ServiceContext,
  call: ServerDuplex<ReadRequest, ReadResponse>,
): void {
  answerEach(context, call, (request, signal, share) => readPage(context, request, signal, share));
}

/** Serves requests one at a time. The first failure ends the stream. */
function answerEach<Request, Response>(
  context: ServiceContext,
  call: ServerDuplex<Request, Response>,
  serve: (
    request: Request,
    signal: AbortSignal,
    share: ReaderShare,
  ) => Promise<SizedResponse<Response>>,
): void {
  const signal = context.calls.track(call);
  const share = context.readers.shareOf(call);
  let isOver = false;
  let answered = Promise.resolve();

  const end = (thrown?: unknown): void => {
    if (!isOver && !call.cancelled) call.end(thrown);
    isOver = true;
  };

  const answer = async (request: Received<Request>): Promise<void> => {
    const { response, bytes } = await serve(accept(request), signal, share);
    if (isOver) return;
    share.queued(bytes);
    share.holdRead(0);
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

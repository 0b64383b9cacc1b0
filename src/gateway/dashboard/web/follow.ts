/** Follows a server-sent event stream across cuts. It needs no browser: the caller supplies requests and timers. */
import { createParser, type EventSourceMessage } from 'eventsource-parser';

/** The node writes at least every two seconds. A connection that is silent for this long is dead. */
export const SILENCE_MS = 6000;
const FIRST_RETRY_MS = 250;
const MAX_RETRY_MS = 4000;

export interface FollowOptions {
  /** Sends the request, and returns the body of the response. Both must fail when the signal aborts. */
  open(signal: AbortSignal): Promise<ReadableStream<Uint8Array>>;
  setTimer(delayMs: number, callback: () => void): () => void;
  onOpen(): void;
  /** Called for each complete block that has an id, before its message if it has one. */
  onId(id: string): void;
  onMessage(message: EventSourceMessage): void;
  /** `error` is null if the server ended the stream. */
  onCut(error: unknown): void;
}

/** Connects, and connects again after each cut, until the returned function is called. */
export function follow(options: FollowOptions): () => void {
  const stopped = new AbortController();
  let retryMs = FIRST_RETRY_MS;
  let cancelRetry = () => {};
  const onMessage = (message: EventSourceMessage) => {
    retryMs = FIRST_RETRY_MS;
    options.onMessage(message);
  };
  const retry = (error: unknown) => {
    if (stopped.signal.aborted) return;
    cancelRetry = options.setTimer(retryMs, connect);
    retryMs = Math.min(2 * retryMs, MAX_RETRY_MS);
    options.onCut(error);
  };
  const connect = () => void read({ ...options, onMessage }, stopped.signal).then(() => retry(null), retry);
  connect();
  return () => {
    stopped.abort();
    cancelRetry();
  };
}

async function read({ open, setTimer, onOpen, onId, onMessage }: FollowOptions, stopped: AbortSignal): Promise<void> {
  const connection = new AbortController();
  const abort = () => connection.abort();
  stopped.addEventListener('abort', abort);
  let cancelWatchdog = setTimer(SILENCE_MS, abort);
  try {
    const reader = (await open(connection.signal)).getReader();
    connection.signal.throwIfAborted();
    onOpen();
    // Each connection has its own parser, so that a cut discards an incomplete message.
    const parser = createParser({ onId, onEvent: onMessage });
    const decoder = new TextDecoder();
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      connection.signal.throwIfAborted();
      cancelWatchdog();
      cancelWatchdog = setTimer(SILENCE_MS, abort);
      parser.feed(decoder.decode(chunk.value, { stream: true }));
    }
  } finally {
    cancelWatchdog();
    stopped.removeEventListener('abort', abort);
    abort();
  }
}

/** Follows the event stream across failures: it reconnects, to another node if there is one, and resumes. */
import { createParser } from 'eventsource-parser';
import { ArchipelagoError, type Clock, pause } from '../../base/index.ts';
import type { EventView, StreamNotice } from '../events.ts';
import type { AdminClient } from './client.ts';

/** A node sends a comment every 15 s. */
const SILENCE_MS = 20_000;
/** The pause after all nodes were tried. */
const RETRY_MS = 250;

/** `interrupted` means that events may be delayed. Only `reset` means that some are lost. */
export type FollowedMessage =
  | { readonly kind: 'event'; readonly event: EventView }
  | { readonly kind: 'reset'; readonly id: string; readonly message: string }
  | { readonly kind: 'interrupted'; readonly message: string };

export interface FollowOptions {
  /** Returns the nodes to try, in order. */
  readonly nodes: () => Promise<readonly AdminClient[]>;
  readonly after: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** Ends when the signal aborts. Throws an error that a retry cannot fix, such as that of a revoked token. */
export async function* followEvents({ nodes, after, clock, signal }: FollowOptions): AsyncGenerator<FollowedMessage> {
  let lastId = after;
  while (!signal.aborted) {
    // No node is found while a local cluster is down.
    const clients = await nodes().catch(() => []);
    const errors: ArchipelagoError[] = [];
    for (const client of clients) {
      try {
        for await (const message of readStream(client, lastId, clock, signal)) {
          if (message.kind === 'event') lastId = message.event.id;
          if (message.kind === 'reset') lastId = message.id;
          yield message;
          if (message.kind === 'interrupted' && clients.length > 1) break;
        }
      } catch (error) {
        if (signal.aborted) return;
        errors.push(ArchipelagoError.from(error, 'following events'));
        yield { kind: 'interrupted', message: errors.at(-1)!.message };
      }
    }
    const isPermanent = ({ code }: ArchipelagoError) => code !== 'unavailable' && code !== 'timeout';
    if (errors.length > 0 && errors.length === clients.length && errors.every(isPermanent)) throw errors[0];
    await pause(clock, RETRY_MS, signal);
  }
}

/** Reads one connection, and throws when it ends. */
async function* readStream(client: AdminClient, after: string, clock: Clock, signal: AbortSignal) {
  const received: FollowedMessage[] = [];
  const parser = createParser({
    onEvent({ event: name, data }) {
      if (name === undefined) received.push({ kind: 'event', event: JSON.parse(data) });
      else if (name === 'reset') received.push({ kind: 'reset', ...JSON.parse(data) });
      else if (name === 'stale') received.push({ kind: 'interrupted', ...(JSON.parse(data) as StreamNotice) });
    },
  });
  const ended = new AbortController();
  const watchSilence = () => clock.setTimer(SILENCE_MS, () => ended.abort());
  let silence = watchSilence();
  try {
    for await (const text of client.readEvents(after, AbortSignal.any([signal, ended.signal]))) {
      silence.cancel();
      parser.feed(text);
      yield* received.splice(0);
      silence = watchSilence();
    }
    throw new ArchipelagoError('unavailable', `the node at ${client.address} ended the stream`);
  } finally {
    silence.cancel();
    ended.abort();
  }
}

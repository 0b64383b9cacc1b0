/**
 * The open event streams of this node. A stream buffers nothing: it reads from the shared history, and from the latest
 * value of each feed, whenever its connection can take more.
 */
import type { FeedName, MessageSource, StreamMessage, StreamNotice } from '../../api/events.ts';
import type { Input, RequestContext } from '../../api/handlers.ts';
import { onAbort } from '../../api/jobs/job.ts';
import type { Principal } from '../../api/roles.ts';
import { ArchipelagoError, type Clock, type Log, nextTurn, type Timer, withTimeout } from '../../base/index.ts';
import { EventCursor } from './cursor.ts';
import { Feed, type FeedSource } from './feed.ts';
import { QuorumWatch } from './quorum-watch.ts';
import type { EventRecorder } from './recorder.ts';

/** The limit on the admin socket, and separately on TCP, where it leaves half of the connections for requests. */
const MAX_STREAMS = 128;
/** The lower roles leave the last streams to the admins. */
const MAX_STREAMS_BELOW_ADMIN = 96;
/** The interval at which the feeds, the quorum and the credentials are checked. */
const TICK_MS = 1000;
const KEEP_ALIVE_MS = 15_000;
/** A client that shows live views must notice a dead connection sooner. */
const FEED_KEEP_ALIVE_MS = 2000;
/** A client that reads nothing for this long, although data is waiting, is disconnected. */
const STALL_MS = 30_000;

export interface StreamsOptions {
  readonly node: string;
  readonly recorder: () => Pick<EventRecorder, 'history' | 'isFilling'>;
  readonly barrier: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

interface Client {
  readonly principal: Principal;
  readonly cursor: EventCursor;
  /** The included feeds, each with the value that was sent last. */
  readonly feeds: { readonly name: FeedName; readonly feed: Feed; sent: Feed['latest'] }[];
  readonly isCaughtUp: () => boolean;
  isStale: boolean;
  /** The time of the last keep-alive message. */
  keptAliveMs: number;
  /** Ends the client's wait for a change. */
  wake(): void;
}

export class EventStreams {
  private readonly options: StreamsOptions;
  private readonly clients = new Set<Client>();
  private readonly feeds = new Map<FeedName, Feed>();
  private readonly quorum: QuorumWatch;
  private timer: Timer | null = null;

  constructor(options: StreamsOptions) {
    this.options = options;
    this.quorum = new QuorumWatch(options.barrier, this.wake);
  }

  addFeed(name: FeedName, source: FeedSource): void {
    this.feeds.set(name, new Feed(source, this.wake, this.options.log));
  }

  /** Makes the streams look for new messages, after the current event. */
  readonly wake = (): void => {
    for (const client of this.clients) client.wake();
  };

  /** The stream counts as open until the signal aborts. */
  open({ after, include }: Input<'followEvents'>['query'], { principal, signal }: RequestContext): MessageSource {
    const { history } = this.options.recorder();
    const start = after || history.idAt(history.head);
    const client = this.add(principal, new EventCursor(history, principal.role, start), include?.split(',') ?? []);
    onAbort(signal, () => this.remove(client));
    return async (send) => {
      await send(after ? [] : [{ id: start }]);
      while (!signal.aborted && principal.isValid()) {
        const messages = this.take(client);
        if (messages === null) await new Promise<void>((resolve) => (client.wake = resolve));
        else await withTimeout(send(messages), STALL_MS, this.options.clock).then(nextTurn);
      }
    };
  }

  private add(principal: Principal, cursor: EventCursor, included: readonly string[]): Client {
    const { node, clock } = this.options;
    const isLocal = ({ via }: Principal) => via === 'socket';
    const open = [...this.clients].filter((other) => isLocal(other.principal) === isLocal(principal)).length;
    if (open >= (principal.role === 'admin' ? MAX_STREAMS : MAX_STREAMS_BELOW_ADMIN)) {
      throw new ArchipelagoError('unavailable', `node ${node} has ${open} event streams, and accepts no more`, {
        hint: 'close some of them, or connect to another node',
      });
    }
    const feeds = [...this.feeds].flatMap(([name, feed]) =>
      included.includes(name) ? { name, feed, sent: null } : [],
    );
    for (const { feed } of feeds) feed.join();
    const keptAliveMs = clock.nowMs();
    // No check has run while there was no client.
    if (this.clients.size === 0) this.quorum.isStale = false;
    const isCaughtUp = this.quorum.check();
    const client = { principal, cursor, feeds, isCaughtUp, isStale: false, keptAliveMs, wake() {} };
    this.clients.add(client);
    this.timer ??= clock.setTimer(TICK_MS, this.tick);
    return client;
  }

  private remove(client: Client): void {
    this.clients.delete(client);
    for (const { feed } of client.feeds) feed.leave();
    client.wake();
    if (this.clients.size > 0) return;
    this.timer?.cancel();
    this.timer = null;
  }

  private readonly tick = (): void => {
    this.timer = this.options.clock.setTimer(TICK_MS, this.tick);
    this.quorum.check();
    for (const feed of this.feeds.values()) feed.refresh();
    this.wake();
  };

  /** Returns the client's next messages, an empty list for a keep-alive comment, or null if nothing is due. */
  private take(client: Client): StreamMessage[] | null {
    const nowMs = this.options.clock.nowMs();
    const keepAliveMs = client.feeds.length > 0 ? FEED_KEEP_ALIVE_MS : KEEP_ALIVE_MS;
    // The next tick would be too late.
    const isKeepAliveDue = nowMs + TICK_MS > client.keptAliveMs + keepAliveMs;
    const messages = this.options.recorder().isFilling ? [] : client.cursor.take(client.isCaughtUp());
    const { isStale } = this.quorum;
    if (isStale !== client.isStale || (isStale && isKeepAliveDue)) messages.unshift(this.quorumNotice(isStale));
    client.isStale = isStale;
    for (const included of client.feeds) {
      const { name, feed } = included;
      if (feed.latest === null || feed.latest === included.sent) continue;
      included.sent = feed.latest;
      messages.push({ name, data: feed.latest.value });
    }
    if (isKeepAliveDue) client.keptAliveMs = nowMs;
    return messages.length > 0 || isKeepAliveDue ? messages : null;
  }

  private quorumNotice(isStale: boolean): StreamMessage {
    const { node } = this.options;
    const message = isStale
      ? `Node ${node} cannot reach a quorum, so it may be missing events`
      : `Node ${node} has a quorum again`;
    return { name: isStale ? 'stale' : 'live', data: { message } satisfies StreamNotice };
  }
}

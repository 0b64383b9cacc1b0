/**
 * Sends calls to the owner of the object index: to the index process while this node is the owner, and otherwise
 * through the data process.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { ArchipelagoError, type Clock, retryUntil } from '../base/index.ts';
import {
  type CallOrigin,
  type IndexCaller,
  type IndexRequest,
  IndexRequests,
  type ListQuery,
  listInParts,
} from '../objects/control-process.ts';
import {
  Channel,
  type ChannelPeer,
  fromJson,
  type Handlers,
  LinePort,
  type MethodTable,
  toJson,
} from '../rpc/index.ts';
import {
  type ChargedCall,
  INDEX_ROUTER,
  type IndexClientMethods,
  type IndexRouterMethods,
  LOCAL_INDEX,
  type LocalIndexMethods,
} from './index-methods.ts';
import type { IndexCall } from './protocol.ts';

/** Well above the time that a failover of the owner takes. */
const TIMEOUT_MS = 30_000;
const RETRY_MS = 50;

export class IndexClient {
  readonly call: IndexCaller;
  private readonly router: Connection<IndexRouterMethods>;
  private readonly local: Connection<LocalIndexMethods>;
  private readonly routerPath: string;
  /** The socket of the index process while this node is the owner. */
  private localPath: string | null = null;

  constructor(socketPath: string, clock: Clock) {
    this.routerPath = socketPath;
    const owner = ({ socket }: { socket: string | null }) => {
      this.localPath = socket;
    };
    this.router = new Connection(INDEX_ROUTER, { owner }, clock, () => owner({ socket: null }));
    this.local = new Connection(LOCAL_INDEX, { owner }, clock, () => undefined);
    this.call = retrying((request) => this.send(request), clock);
  }

  private send(call: IndexCall): Promise<unknown> {
    if (this.localPath === null) return this.sendToRouter(call);
    const { established } = this.local;
    if (established !== null) return established.request('files', call);
    return this.local.open(this.localPath).then((channel) => channel.request('files', call));
  }

  private async sendToRouter(call: IndexCall): Promise<unknown> {
    const router = await this.router.open(this.routerPath);
    return fromJson(await router.request('relay', toJson(call)));
  }
}

/** A channel over a Unix socket. The first request after its end connects again. */
class Connection<Remote extends MethodTable> {
  established: Channel<IndexClientMethods, Remote> | null = null;
  private readonly peer: ChannelPeer<Remote>;
  private readonly handlers: Handlers<IndexClientMethods>;
  private readonly clock: Clock;
  private readonly closed: () => void;
  private channel: Promise<Channel<IndexClientMethods, Remote>> | null = null;

  constructor(peer: ChannelPeer<Remote>, handlers: Handlers<IndexClientMethods>, clock: Clock, closed: () => void) {
    this.peer = peer;
    this.handlers = handlers;
    this.clock = clock;
    this.closed = closed;
  }

  open(path: string): Promise<Channel<IndexClientMethods, Remote>> {
    this.channel ??= this.connect(path);
    return this.channel;
  }

  private async connect(path: string): Promise<Channel<IndexClientMethods, Remote>> {
    const socket = createConnection(path);
    socket.once('close', () => {
      this.channel = null;
      this.established = null;
      this.closed();
    });
    try {
      await once(socket, 'connect');
    } catch (cause) {
      throw new ArchipelagoError('unavailable', `${this.peer.name} is starting`, {
        hint: 'try again in a second',
        cause,
      });
    }
    this.established = new Channel(new LinePort(socket), this.handlers, this.peer, this.clock);
    return this.established;
  }
}

/** Retries each request while no owner responds. `sender` makes the request ids unique. */
export function retrying(
  send: (request: ChargedCall) => Promise<unknown>,
  clock: Clock,
  sender = randomBytes(9).toString('base64url'),
): IndexCaller {
  const ask = ((name, request, origin) => send({ name, request, payer: origin?.payer })) as IndexCaller;
  const requests = new IndexRequests(ask, clock, sender);
  const pass = ({ name, request }: IndexCall, origin?: CallOrigin): Promise<unknown> => {
    const attempts = requests.begin(name, request, origin);
    const deadlineMs = clock.nowMs() + TIMEOUT_MS - RETRY_MS;
    const first = attempts.send();
    return first.catch(() => retry(name, attempts, first, deadlineMs));
  };
  /** `first` has failed, and counts as the first attempt. */
  const retry = async (name: string, attempts: IndexRequest, first: Promise<unknown>, deadlineMs: number) => {
    const retryOn = ({ code }: ArchipelagoError) =>
      attempts.mayRetry && (code === 'stale-epoch' || code === 'unavailable' || code === 'timeout');
    let count = 0;
    const options = { clock, timeoutMs: deadlineMs - clock.nowMs(), intervalMs: RETRY_MS, retryOn };
    try {
      // Wrapped, because a result of `false` would be retried.
      return (await retryUntil(options, async () => [await (count++ === 0 ? first : attempts.send())]))[0];
    } catch (error) {
      if (attempts.mayRetry && ArchipelagoError.from(error, name).code === 'stale-epoch') throw noOwner(error);
      throw error;
    }
  };
  return ((name, request, origin) => {
    if (name !== 'objects' && name !== 'containers') return pass({ name, request }, origin);
    return listInParts(
      (request as { query: ListQuery }).query,
      (query) => pass({ name, request: { ...request, query } }, origin) as Promise<never>,
    );
  }) as IndexCaller;
}

function noOwner(cause: unknown): ArchipelagoError {
  return new ArchipelagoError('timeout', 'no owner of the object index has responded in time', {
    cause,
    hint: 'try again',
  });
}

/** Sends calls to the owner of the object index through the data process of this node. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { ArchipelagoError, type Clock, retryUntil } from '../../base/index.ts';
import { type IndexCaller, IndexRequests, type ListQuery, listInParts } from '../../objects/index.ts';
import { Channel, LinePort, type None } from '../../rpc/index.ts';
import { type IndexCall, type IndexMethods, OBJECT_INDEX } from '../protocol.ts';

/** Well above the time that a failover of the owner takes. */
const TIMEOUT_MS = 30_000;
const RETRY_MS = 50;

type DataChannel = Channel<None, IndexMethods>;

export class IndexClient {
  readonly call: IndexCaller;
  private readonly socketPath: string;
  private readonly clock: Clock;
  private channel: Promise<DataChannel> | null = null;

  constructor(socketPath: string, clock: Clock) {
    this.socketPath = socketPath;
    this.clock = clock;
    this.call = retrying((request) => this.send(request), clock);
  }

  private async send(request: IndexCall): Promise<unknown> {
    this.channel ??= this.connect();
    return (await this.channel).request('files', request);
  }

  private async connect(): Promise<DataChannel> {
    const socket = createConnection(this.socketPath);
    // The next request reconnects.
    socket.once('close', () => {
      this.channel = null;
    });
    try {
      await once(socket, 'connect');
    } catch (cause) {
      throw new ArchipelagoError('unavailable', 'the data process of this node is starting', {
        hint: 'try again in a second',
        cause,
      });
    }
    return new Channel(new LinePort(socket), {}, OBJECT_INDEX, this.clock);
  }
}

/** Retries each request while no owner responds. `sender` makes the request ids unique. */
export function retrying(
  send: (request: IndexCall) => Promise<unknown>,
  clock: Clock,
  sender = randomBytes(9).toString('base64url'),
): IndexCaller {
  const requests = new IndexRequests(((name, request) => send({ name, request })) as IndexCaller, clock, sender);
  const pass = async ({ name, request }: IndexCall): Promise<unknown> => {
    const attempts = requests.begin(name, request);
    const retryOn = ({ code }: ArchipelagoError) =>
      attempts.mayRetry && (code === 'stale-epoch' || code === 'unavailable' || code === 'timeout');
    const retry = { clock, timeoutMs: TIMEOUT_MS - RETRY_MS, intervalMs: RETRY_MS, retryOn };
    try {
      // Wrapped, because a result of `false` would be retried.
      return (await retryUntil(retry, async () => [await attempts.send()]))[0];
    } catch (error) {
      throw attempts.mayRetry && ArchipelagoError.from(error, name).code === 'stale-epoch' ? noOwner(error) : error;
    }
  };
  return ((name, request) => {
    if (name !== 'objects' && name !== 'containers') return pass({ name, request });
    return listInParts(
      (request as { query: ListQuery }).query,
      (query) => pass({ name, request: { ...request, query } }) as Promise<never>,
    );
  }) as IndexCaller;
}

function noOwner(cause: unknown): ArchipelagoError {
  return new ArchipelagoError('timeout', 'no owner of the object index has responded in time', {
    cause,
    hint: 'try again',
  });
}

/** The way to the owner of the table of files, through the data process of this node. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { ArchipelagoError, type Clock, pause } from '../../base/index.ts';
import { type AskFiles, IndexRequests, type ListQuery, listInParts } from '../../objects/index.ts';
import { Channel } from '../channel.ts';
import { LinePort } from '../line-port.ts';
import type { FileRequest } from '../protocol.ts';
import type { FileQuestions } from './questions.ts';

/** An owner that has died is followed by another one well within this. */
const TIMEOUT_MS = 30_000;
const RETRY_MS = 50;

type DataChannel = Channel<object, FileQuestions>;

export class FileRequests {
  readonly ask: AskFiles;
  private readonly socketPath: string;
  private channel: Promise<DataChannel> | null = null;

  constructor(socketPath: string, clock: Clock) {
    this.socketPath = socketPath;
    this.ask = retrying((request) => this.send(request), clock);
  }

  private async send(request: FileRequest): Promise<unknown> {
    this.channel ??= this.connect();
    return (await this.channel).request('files', request);
  }

  private async connect(): Promise<DataChannel> {
    const socket = createConnection(this.socketPath);
    // The next request tries again.
    socket.once('close', () => {
      this.channel = null;
    });
    try {
      await once(socket, 'connect');
    } catch (cause) {
      throw new ArchipelagoError('unavailable', 'the data process of this node is being started', {
        hint: 'try again in a second',
        cause,
      });
    }
    return new Channel(new LinePort(socket), {});
  }
}

/** Retries each request while no owner responds. `sender` makes the request ids unique. */
export function retrying(
  send: (request: FileRequest) => Promise<unknown>,
  clock: Clock,
  sender = randomBytes(9).toString('base64url'),
): AskFiles {
  const requests = new IndexRequests(((name, request) => send({ name, request })) as AskFiles, clock, sender);
  const pass = async ({ name, request }: FileRequest): Promise<unknown> => {
    const deadlineMs = clock.nowMs() + TIMEOUT_MS;
    const attempts = requests.begin(name, request);
    for (;;) {
      try {
        return await attempts.send();
      } catch (error) {
        const { code } = ArchipelagoError.from(error, 'files');
        const passes = attempts.mayRetry && (code === 'stale-epoch' || code === 'unavailable' || code === 'timeout');
        if (!passes) throw error;
        if (clock.nowMs() + RETRY_MS >= deadlineMs) throw code === 'stale-epoch' ? noOwner(error) : error;
        await pause(clock, RETRY_MS);
      }
    }
  };
  return ((name, request) => {
    if (name !== 'objects' && name !== 'containers') return pass({ name, request });
    return listInParts(
      (request as { query: ListQuery }).query,
      (query) => pass({ name, request: { ...request, query } }) as Promise<never>,
    );
  }) as AskFiles;
}

function noOwner(cause: unknown): ArchipelagoError {
  return new ArchipelagoError('timeout', 'no owner of the object index has responded in time', {
    cause,
    hint: 'try again',
  });
}

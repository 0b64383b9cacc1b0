/** The process through which one client backs up or restores objects. It ends with that client's connection. */

import { once } from 'node:events';
import { createServer } from 'node:net';
import { onAbort } from '../../api/jobs/job.ts';
import { ArchipelagoError, type Generation } from '../../base/index.ts';
import { type JobContext, jobServer } from '../../daemon/job/serve.ts';
import { GatewayGenerations, type GenerationSource } from '../../objects/index.ts';
import { Channel, LinePort, type MessagePort } from '../../rpc/index.ts';
import { bindUnixSocket, type SocketAccess } from '../../sockets/unix-socket.ts';
import { OBJECT_TRANSFER_JOB } from './object-methods.ts';
import { backupServer, restoreServer, type TransferHost } from './object-server.ts';

const IDLE_REPORT_MS = 10_000;

type Job = JobContext<typeof OBJECT_TRANSFER_JOB.parent>;

export const serveObjectTransfer = jobServer(OBJECT_TRANSFER_JOB, async (request, job) => {
  const { config, direction, socket, hasIndex, damage } = request;
  const { clock } = job;
  job.lowerCpuPriority();
  const { store: blockStore, callIndex: index, log } = await job.openNode(config);
  const generations = new RestoreGenerations(() => new GatewayGenerations(index, clock, log));
  let [doneBytes, isFinished] = [0, false];
  const host: TransferHost = {
    index,
    blockStore,
    hasIndex,
    damage,
    generations,
    clock,
    confirmTenant: (account, accountId) => job.request('confirmTenant', { account, accountId }),
    onData(bytes) {
      doneBytes += bytes;
    },
    onFinished() {
      isFinished = true;
    },
  };
  const { client } = job.acceptClient ? { client: job.acceptClient(socket) } : await listen(socket, config.http.access);
  job.notify('listening', {});
  const server = direction === 'backup' ? backupServer(host) : restoreServer(host);
  await serve(await client, server, job, () => job.notifyProgress('progressed', { doneBytes }));
  await generations.end();
  if (isFinished) return null;
  throw new ArchipelagoError('unavailable', `the client disconnected before the ${direction} of objects had finished`);
});

/** Resolves when the client has disconnected or the job was aborted, and the last request has ended. */
async function serve(port: MessagePort, server: object, { clock, signal }: Job, report: () => void): Promise<void> {
  const inFlight = new Set<Promise<unknown>>();
  // The client may wait for its target for any time. Only a request that does not end is a stall.
  const reportWhileIdle = () => {
    if (inFlight.size === 0) report();
    clock.setTimer(IDLE_REPORT_MS, reportWhileIdle);
  };
  const track = (handler: (request: unknown) => unknown) => (request: unknown) => {
    signal.throwIfAborted();
    const result = Promise.resolve(handler(request));
    inFlight.add(result);
    return result.finally(() => inFlight.delete(result) && report());
  };
  const handlers = Object.fromEntries(Object.entries(server).map(([name, handler]) => [name, track(handler)]));
  new Channel<object, Record<string, never>>(port, handlers, { name: 'the client', methods: {} }, clock);
  reportWhileIdle();
  await new Promise<void>((resolve) => {
    port.on('disconnect', resolve);
    onAbort(signal, resolve);
  });
  await Promise.allSettled(inFlight);
}

/** Starts its reports with the first generation, because they would create the index in a cluster without objects. */
class RestoreGenerations implements GenerationSource {
  private readonly start: () => GatewayGenerations;
  private readonly open = new Set<Generation>();
  private source: GatewayGenerations | undefined;

  constructor(start: () => GatewayGenerations) {
    this.start = start;
  }

  async take(): Promise<Generation> {
    this.source ??= this.start();
    const generation = await this.source.take();
    this.open.add(generation);
    return generation;
  }

  release(generation: Generation): void {
    if (this.open.delete(generation)) this.source?.release(generation);
  }

  /** Lets GC remove the blocks of an interrupted restore at once. After a failure, the owner waits for a minute. */
  async end(): Promise<void> {
    for (const generation of this.open) this.release(generation);
    await Promise.allSettled([this.source?.report()]);
  }
}

/** Accepts one client. The socket has the access of the admin socket, whose clients are all admins. */
async function listen(path: string, access: SocketAccess): Promise<{ client: Promise<MessagePort> }> {
  const { promise: client, resolve } = Promise.withResolvers<MessagePort>();
  const server = createServer((socket) => {
    server.close();
    resolve(new LinePort(socket));
  });
  await bindUnixSocket(path, () => once(server.listen(path), 'listening'), access);
  return { client };
}

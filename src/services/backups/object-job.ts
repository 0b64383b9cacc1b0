/** The process through which one client backs up or restores objects. It ends with that client's connection. */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { ArchipelagoError } from '../../base/index.ts';
import { jobServer } from '../../daemon/job/serve.ts';
import { Channel, LinePort, type MessagePort } from '../../rpc/index.ts';
import { bindUnixSocket, type SocketAccess } from '../../sockets/unix-socket.ts';
import { OBJECT_TRANSFER_JOB } from './object-methods.ts';
import { backupServer, restoreServer, type TransferHost } from './object-server.ts';

const IDLE_REPORT_MS = 10_000;

export const serveObjectTransfer = jobServer(
  OBJECT_TRANSFER_JOB,
  async ({ config, direction, socket, hasIndex }, job) => {
    const { clock } = job;
    job.lowerCpuPriority();
    const { store: blockStore, callIndex: index, log } = await job.openNode(config);
    let [doneBytes, inFlight, isFinished] = [0, 0, false];
    const host: TransferHost = {
      index,
      blockStore,
      hasIndex,
      clock,
      log,
      confirmTenant: (account, accountId) => job.request('confirmTenant', { account, accountId }),
      onData(bytes) {
        doneBytes += bytes;
      },
      onFinished() {
        isFinished = true;
      },
    };
    const report = () => job.notifyProgress('progressed', { doneBytes });
    // The client may wait for its target for any time. Only a request that does not end is a stall.
    const reportWhileIdle = () => {
      if (inFlight === 0) report();
      clock.setTimer(IDLE_REPORT_MS, reportWhileIdle);
    };
    const track = (handler: (request: never) => unknown) => async (request: never) => {
      inFlight++;
      try {
        return await handler(request);
      } finally {
        inFlight--;
        report();
      }
    };
    const server = direction === 'backup' ? backupServer(host) : restoreServer(host);
    const handlers = Object.fromEntries(Object.entries(server).map(([name, handler]) => [name, track(handler)]));
    const { client } = job.acceptClient
      ? { client: job.acceptClient(socket) }
      : await listen(socket, config.http.access);
    job.notify('listening', {});
    const port = await client;
    reportWhileIdle();
    new Channel<object, Record<string, never>>(port, handlers, { name: 'the client', methods: {} }, clock);
    await new Promise<void>((resolve) => port.on('disconnect', resolve));
    if (isFinished) return null;
    throw new ArchipelagoError(
      'unavailable',
      `the client disconnected before the ${direction} of objects had finished`,
    );
  },
);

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

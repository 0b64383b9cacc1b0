/**
 * The index process: the object index and garbage collection, which must not delay volume I/O. The data process starts
 * it and passes on the registry's records and the lease. It never outlives the data process (ADR 17).
 */
import { createServer, Socket } from 'node:net';
import { join } from 'node:path';
import { FairTurns, type Log } from '../../base/index.ts';
import { INDEX_CLIENT, INDEX_SOCKET, type LocalIndexMethods, PARENT_DESCRIPTOR } from '../../cluster/index-methods.ts';
import { systemClock } from '../../daemon/clock.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { lowerCpuPriority } from '../../daemon/cpu-priority.ts';
import { becomeDaemonProcess } from '../../daemon/daemon-process.ts';
import { openLog } from '../../daemon/log.ts';
import { openStore } from '../../daemon/open-store.ts';
import { listenForOwner } from '../../daemon/own-socket.ts';
import { Channel, type Handlers, LinePort } from '../../rpc/index.ts';
import { serveIndex } from './services.ts';

const parent = new LinePort(new Socket({ fd: PARENT_DESCRIPTOR }));
parent.on('disconnect', () => process.exit(0));
// Ctrl-C and a terminal hangup reach the whole process group. Only the control process acts on them.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => undefined);

serveIndex(parent, systemClock, async ({ config }) => {
  const log = openLog(config, 'index');
  becomeDaemonProcess(log);
  // GC restores the store's reserve from the space that it frees.
  const store = await openStore(config, true, log, { reserve: 'maintain' });
  lowerCpuPriority();
  return { store, log, turns: new FairTurns(systemClock), listen: (files) => listen(config, { files }, log) };
});

async function listen(config: NodeConfig, handlers: Handlers<LocalIndexMethods>, log: Log): Promise<string | null> {
  const path = join(config.dataDirectory, INDEX_SOCKET);
  const server = createServer((socket) => new Channel(new LinePort(socket), handlers, INDEX_CLIENT, systemClock));
  try {
    await listenForOwner(server, path);
    return path;
  } catch (error) {
    // GC must also start on a full file system.
    log.warn({ error: String(error) }, 'the index process has no socket: requests pass through the data process');
    return null;
  }
}

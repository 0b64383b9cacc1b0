/**
 * A process of the object gateway. It accesses the store directly, so that volume I/O never waits behind a download. It
 * owns nothing and may crash at any time: the control process supervises it and serves its registry queries.
 */

import { join } from 'node:path';
import { ArchipelagoError } from '../../base/index.ts';
import type { NodeStore } from '../../blocker/index.ts';
import { IndexClient } from '../../cluster/index-client.ts';
import {
  FILES_DESCRIPTOR,
  FILES_SOCKET,
  GATEWAY_CONTROL,
  type GatewayControlMethods,
  type GatewayMethods,
  LISTENER_DESCRIPTOR,
} from '../../cluster/objects-methods.ts';
import { systemClock } from '../../daemon/clock.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { lowerCpuPriority } from '../../daemon/cpu-priority.ts';
import { becomeDaemonProcess } from '../../daemon/daemon-process.ts';
import { refuseStartBelowFloor } from '../../daemon/floor-check.ts';
import { openLog } from '../../daemon/log.ts';
import { openStore } from '../../daemon/open-store.ts';
import { Tasks } from '../../daemon/tasks.ts';
import { DamageRecord } from '../../objects/index.ts';
import { Channel, type Handlers } from '../../rpc/index.ts';
import type { DiskLayouts } from '../../services/disk-objects/disk-layouts.ts';
import { certificatesInUse } from '../../sockets/certificates.ts';
import { startGateway } from './services.ts';

/** A layout request may arrive before the store is open. */
const disks = Promise.withResolvers<DiskLayouts>();
const tasks = new Tasks();
let listening: Awaited<ReturnType<typeof startGateway>> | null = null;
let store: NodeStore | undefined;
const damage: DamageRecord = new DamageRecord((command) => channel.request('changeDamage', command));
/** Does nothing until the server listens, which reads the certificate anyway. */
function reload(): void {
  listening?.server.reload();
  listening?.filesServer?.reload();
}
const handlers: Handlers<GatewayMethods> = {
  start,
  reload,
  probe() {
    // A gateway that only reads must notice a new mount too.
    void store?.pin?.check();
    listening?.monitor.traffic.sample();
    return {
      ...(listening?.monitor.ended ?? { requests: 0, errors: 0, failures: 0 }),
      indexProblem: listening?.readiness.sample() ?? null,
      signOnProblem: listening?.signOn?.monitor.sample() ?? null,
      keystoneProblem: listening?.keystone?.validations.sample() ?? null,
      certificates: certificatesInUse(systemClock.wallMs()),
    };
  },
  statistics() {
    if (listening === null) throw new ArchipelagoError('unavailable', 'the object gateway is starting');
    const { server, filesServer, monitor, accessLog, data, rateLimiter } = listening;
    const droppedLogLines = accessLog?.droppedLines ?? null;
    const checksumMismatches = data.reader.mismatches;
    return {
      processes: 1,
      connections: server.countConnections() + (filesServer?.countConnections() ?? 0),
      droppedLogLines,
      checksumMismatches,
      rateLimited: rateLimiter?.refusals ?? null,
      operations: monitor.statistics(),
    };
  },
  traffic: ({ order }) => listening!.monitor.traffic.report(order),
  collected: () => store?.closeIdle(),
  damageEntries({ entries }) {
    damage.replace(entries);
    store?.evictAll?.();
  },
  damageChanged({ entry, isDropped }) {
    damage.update(entry, isDropped);
    if (entry.isHealed) store?.evict?.(entry);
  },
  releaseGenerations: () => listening?.releaseGenerations(),
  layOut: ({ task, ...request }) => tasks.run({ task }, async (job) => (await disks.promise).layOut(request, job)),
  task: (query) => tasks.status(query),
};
const channel = new Channel<GatewayMethods, GatewayControlMethods>(process, handlers, GATEWAY_CONTROL, systemClock);

// The gateway cannot serve without the control process.
process.on('disconnect', () => process.exit(0));
// Ctrl-C reaches the whole process group. The control process handles it.
process.on('SIGINT', () => undefined);
process.on('SIGTERM', () => undefined);
process.on('SIGHUP', reload);

async function start(config: NodeConfig): Promise<{ port: number }> {
  const log = openLog(config, 'objects');
  becomeDaemonProcess(log);
  refuseStartBelowFloor(await channel.request('level', {}));
  const blockStore = await openStore(config, true, log, { reserve: 'use', servesGuests: false });
  store = blockStore;
  const files = new IndexClient(join(config.dataDirectory, FILES_SOCKET), systemClock).call;
  const environment = { blockStore, files, damage, log, send: channel.request, clock: systemClock };
  listening = await startGateway(config, { ...environment, fd: LISTENER_DESCRIPTOR, filesFd: FILES_DESCRIPTOR });
  disks.resolve(listening.disks);
  const { port } = listening.server;
  // Not earlier: the command that creates the first user waits for this start, also on a busy host.
  lowerCpuPriority();
  log.info({ host: config.objects!.host, port }, 'the object gateway is listening');
  return { port };
}

/**
 * A process of the object gateway. It accesses the store directly, so that volume I/O never waits behind a download. It
 * owns nothing and may crash at any time: the control process supervises it and serves its registry queries.
 */

import { join } from 'node:path';
import { s3HostIdOf } from '../../api/s3-host-id.ts';
import { ArchipelagoError, FairTurns, supports } from '../../base/index.ts';
import type { NodeStore } from '../../blocker/index.ts';
import { IndexClient } from '../../cluster/index-client.ts';
import {
  FILES_SOCKET,
  GATEWAY_CONTROL,
  type GatewayControlMethods,
  type GatewayMethods,
  gatewayFeatureCheck,
  LISTENER_DESCRIPTOR,
} from '../../cluster/objects-methods.ts';
import { systemClock } from '../../daemon/clock.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { lowerCpuPriority } from '../../daemon/cpu-priority.ts';
import { becomeDaemonProcess } from '../../daemon/daemon-process.ts';
import { openLog } from '../../daemon/log.ts';
import { openStore } from '../../daemon/open-store.ts';
import { Tasks } from '../../daemon/tasks.ts';
import { VERSION } from '../../daemon/version.ts';
import { AccessLog } from '../../gateway/object-http/access-log.ts';
import { eitherProtocol } from '../../gateway/object-http/exchange.ts';
import { RequestMonitor } from '../../gateway/object-http/monitor.ts';
import { Readiness } from '../../gateway/object-http/readiness.ts';
import { type ObjectServer, startObjectServer } from '../../gateway/object-http/server.ts';
import { S3 } from '../../gateway/s3/s3.ts';
import { Swift } from '../../gateway/swift/swift.ts';
import { PageCache } from '../../mapper/index.ts';
import {
  AccountRateLimiter,
  AccountScheduler,
  Authentication,
  DamageRecord,
  DigestThreads,
  GatewayGenerations,
  ObjectData,
  objectCalls,
} from '../../objects/index.ts';
import { Channel, type Handlers } from '../../rpc/index.ts';
import { DiskLayouts } from '../../services/disk-objects/disk-layouts.ts';
import { SnapshotObjects } from '../../services/disk-objects/snapshot-objects.ts';
import { certificatesInUse } from '../../sockets/certificates.ts';

/** The total buffer memory of all uploads. Further uploads wait. */
const UPLOAD_BYTES = 128 << 20;

/** A layout request may arrive before the store is open. */
const disks = Promise.withResolvers<DiskLayouts>();
const tasks = new Tasks();
let listening: { server: ObjectServer; monitor: RequestMonitor; accessLog: AccessLog | null; data: ObjectData } | null =
  null;
let rateLimiter: AccountRateLimiter | undefined;
let readiness: Readiness | undefined;
let store: NodeStore | undefined;
const damage: DamageRecord = new DamageRecord((command) => channel.request('changeDamage', command));
let releaseGenerations = async (): Promise<void> => undefined;
/** Does nothing until the server listens, which reads the certificate anyway. */
const reload = () => listening?.server.reload();
const handlers: Handlers<GatewayMethods> = {
  start,
  reload,
  probe() {
    // A gateway that only reads must notice a new mount too.
    void store?.pin?.check();
    listening?.monitor.traffic.sample();
    return {
      ...(listening?.monitor.ended ?? { requests: 0, errors: 0, failures: 0 }),
      indexProblem: readiness?.sample() ?? null,
      certificates: certificatesInUse(systemClock.wallMs()),
    };
  },
  statistics() {
    if (listening === null) throw new ArchipelagoError('unavailable', 'the object gateway is starting');
    const { server, monitor, accessLog, data } = listening;
    const droppedLogLines = accessLog?.droppedLines ?? null;
    const checksumMismatches = data.reader.mismatches;
    return {
      processes: 1,
      connections: server.countConnections(),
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
  releaseGenerations: () => releaseGenerations(),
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
  const blockStore = await openStore(config, true, log, { reserve: 'use', servesGuests: false });
  store = blockStore;
  const send = channel.request;
  const users = {
    user: (account: string, name: string) => send('user', { account, name }),
    hasUsers: (account: string) => send('hasUsers', { account }),
    tokenSecret: () => send('tokenSecret', {}),
  };
  const pageCache = new PageCache();
  const virtual = new SnapshotObjects({ blockStore, pageCache, call: send });
  const files = new IndexClient(join(config.dataDirectory, FILES_SOCKET), systemClock).call;
  const scheduler = new AccountScheduler(systemClock);
  const index = objectCalls(scheduler.schedule(files));
  const generations = new GatewayGenerations(files, systemClock, log);
  const data = new ObjectData({
    blockStore,
    pageCache,
    index,
    supports: gatewayFeatureCheck(send),
    threads: new DigestThreads(),
    names: generations,
    damage,
    log,
    clock: systemClock,
    uploadBytes: UPLOAD_BYTES,
  });
  releaseGenerations = () => data.retireSharedGeneration().then(() => generations.report());
  const authentication = new Authentication(users, systemClock);
  const objects = config.objects!;
  if (objects.accountRequestsPerSecond !== null)
    rateLimiter = new AccountRateLimiter((budget) => send('takeRequests', { budget }), systemClock);
  // After an upgrade, the parent may be a control process of 0.4.0, which lacks this key.
  data.manifests.limitBytes = objects.documentMemoryBytes ?? data.manifests.limitBytes;
  const core = { authentication, rateLimiter, scheduler, index, data, virtual, clock: systemClock };
  disks.resolve(new DiskLayouts({ blockStore, core, files }));
  // `/info` only reports the features, and must work without a quorum.
  const swift = new Swift(core, VERSION, async (feature) => supports(await send('level', {}), feature));
  readiness = new Readiness({
    nodeProblem: () => send('readiness', {}),
    // A real name would count as an active tenant.
    lookUp: () => index.look({ account: '', container: null, name: null }),
    clock: systemClock,
  });
  const s3 = new S3(core, { ...objects, hostId: s3HostIdOf(config.clusterId) });
  const handler = eitherProtocol(s3, eitherProtocol(readiness, swift));
  const accessLog = objects.accessLog === null ? null : new AccessLog(objects.accessLog, systemClock, log);
  const monitor = new RequestMonitor(systemClock, accessLog);
  // The server has only the account that a request claims, which must not use up that account's share.
  const turns = new FairTurns(systemClock);
  const server = await startObjectServer({ ...objects, fd: LISTENER_DESCRIPTOR, handler, log, monitor, turns });
  listening = { server, monitor, accessLog, data };
  // Not earlier: the command that creates the first user waits for this start, also on a busy host.
  lowerCpuPriority();
  log.info({ host: objects.host, port: server.port }, 'the object gateway is listening');
  return { port: server.port };
}

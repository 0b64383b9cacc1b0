/**
 * The data process: it serves NBD, holds the open volumes, and connects to the data processes of other nodes. Its
 * control process starts it, sends it the registry state and stops it. It never outlives the control process.
 */
import { Socket } from 'node:net';
import { type Log, type Pin, Turns } from '../../base/index.ts';
import type { NodeStore } from '../../blocker/index.ts';
import { Peers } from '../../cluster/data-peers.ts';
import { SharedMount } from '../../cluster/membership/shared-mount.ts';
import {
  type Activate,
  CONTROL_PROCESS,
  type ControlMethods,
  type DataMethods,
  type DataProbes,
  type DataStarted,
  type DataStatistics,
  type StartData,
} from '../../cluster/protocol.ts';
import { readLeaderRecord, writeLeaderRecord } from '../../cluster/status-records/leader-record.ts';
import { type OwnStatusRecord, statusRecordStore } from '../../cluster/status-records/status-record.ts';
import { journalBootId } from '../../daemon/boot-id.ts';
import { systemClock } from '../../daemon/clock.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { becomeDaemonProcess, saveCompiledModules } from '../../daemon/daemon-process.ts';
import { CONTROL_DESCRIPTOR, FIRST_NBD_DESCRIPTOR } from '../../daemon/flags.ts';
import { refuseStartBelowFloor } from '../../daemon/floor-check.ts';
import { FrontPort } from '../../daemon/front/port.ts';
import { openLog } from '../../daemon/log.ts';
import { NbdAlias } from '../../daemon/nbd-alias.ts';
import { pinNodeDirectory } from '../../daemon/node-directory.ts';
import { nodeKeyOf } from '../../daemon/node-keys.ts';
import { maxNbdClients } from '../../daemon/open-files.ts';
import type { StoreRole } from '../../daemon/open-store.ts';
import { openPeerPids } from '../../daemon/peer-pids.ts';
import type { ExportRegistry } from '../../gateway/nbd/client-exports.ts';
import { NbdServer } from '../../gateway/nbd/server.ts';
import { type Link, loadOrCreateIdentity, NetHost } from '../../net/index.ts';
import { Channel, type Handlers, LinePort } from '../../rpc/index.ts';
import { ClientFile, hostCopyOf } from '../../services/nbd-clients/client-file.ts';
import { describeClient, probeRefusals } from '../../services/nbd-clients/client-reports.ts';
import { CurrentNames } from '../../services/nbd-clients/current-names.ts';
import { Disconnects } from '../../services/nbd-clients/disconnects.ts';
import { KeptClients } from '../../services/nbd-clients/kept-clients.ts';
import { MountSyncs } from '../../services/nbd-clients/mount-syncs.ts';
import { RegisteredClients } from '../../services/nbd-clients/registered-clients.ts';
import { UnconfirmedNames } from '../../services/nbd-clients/unconfirmed-names.ts';
import { recentErrors } from '../../services/probes/io-errors.ts';
import { isLogOnStoreDisk } from '../../services/probes/log-disk.ts';
import { StoreAccessWatch } from '../../services/probes/store-access.ts';
import { WaitingDevices } from '../../services/probes/waiting-devices.ts';
import { probeWriteLogs } from '../../services/probes/write-logs.ts';
import { watchStoreKey } from '../../services/store-keys/used-slots.ts';
import { certificatesInUse } from '../../sockets/certificates.ts';
import { DATA_LINK_LIMITS, type DeviceDirectory, IoMeter, locateBlocks } from '../../volume/index.ts';
import { ControlNotices } from './control-notices.ts';
import { launchIndex } from './index-launcher.ts';
import { flushToExit, openAsSuccessor } from './lifecycle.ts';
import { createDataServices, type DataServices, serviceMethods } from './services.ts';

/** How long passing clients to the front may take after the control process has exited. */
const LEAVE_WITHIN_MS = 3000;

/** The components that exist after `start`. */
interface DataProcess extends DataServices {
  readonly meter: IoMeter;
  readonly peers: Peers;
  readonly notices: ControlNotices;
  readonly nodeStore: NodeStore;
  readonly storeAccess: StoreAccessWatch;
  readonly sampleStoreKey: () => DataProbes['storeKey'];
  readonly statusRecord: OwnStatusRecord;
  readonly mount: SharedMount;
  readonly isLogOnStoreDisk: boolean;
  readonly net: NetHost;
  readonly log: Log;
  readonly servers: readonly NbdServer[];
  readonly kept: KeptClients;
  readonly registered: RegisteredClients;
}

let running: DataProcess | null = null;

function data(): DataProcess {
  if (!running) throw new Error("the data process received a call before 'start'");
  return running;
}

const mountSyncs = new MountSyncs({
  clock: systemClock,
  isReady: () => data().registered.hasBegun,
  devicesOf: (id) => data().servers.flatMap((server) => server.writingDevices(id)),
  lostMountMs: (id) => data().clients.lostMountMs(id),
});
const front = new FrontPort();
const control = new LinePort(new Socket({ fd: CONTROL_DESCRIPTOR }));
const handlers: Handlers<DataMethods> = {
  ...serviceMethods(data),
  start,
  readNote: () => data().statusRecord.read(),
  writeNote: (record) => data().statusRecord.write(record),
  readLeader: () => readLeaderRecord(data().nodeStore),
  writeLeader: (record) => writeLeaderRecord(data().nodeStore, record),
  incarnation: () => data().statusRecord.incarnation(),
  activate,
  clients: ({ attachedAs, withDetails, ...volume }) => {
    const all = data().servers.flatMap((server) => server.clientsOf(volume));
    const clients = all.filter((client) => attachedAs === undefined || client.attachedAs === attachedAs);
    return Promise.all(clients.map((client) => (withDetails ? describeClient(client, systemClock) : client.address)));
  },
  syncMounts: (request) => mountSyncs.serve(request),
  startMountProbe: ({ id }) => data().mount.start(id),
  finishMountProbe: ({ id }) => data().mount.judge(id),
  changeShared: ({ id }) => data().mount.change(id),
  attachments: () => data().registered.attachments(),
  probe,
  figures: statistics,
  stopClients,
  flushToExit: () => flushToExit(data()),
  close,
};
const channel = new Channel<DataMethods, ControlMethods>(control, handlers, CONTROL_PROCESS, systemClock);

// Without the control process, no lease is renewed and no command is proposed, so this process exits too. Its clients
// may continue at the next data process.
control.on('disconnect', () => {
  systemClock.setTimer(LEAVE_WITHIN_MS, () => process.exit(0));
  running?.volumes.stopThrottling();
  void (running === null ? Promise.resolve() : leave(running)).finally(() => process.exit(0));
});
// It also exits with its parent, the front.
process.on('disconnect', () => process.exit(0));
// A stopped index process would not notice that its channel has closed.
process.on('exit', () => running?.index.kill());
// Ctrl-C and a terminal hangup reach the whole process group. Only the control process acts on them.
process.on('SIGINT', () => undefined);
process.on('SIGTERM', () => undefined);
process.on('SIGHUP', () => undefined);

async function leave({ kept, clients, nodeStore: { pin } }: DataProcess): Promise<void> {
  await Promise.all([clients.stopWith(() => kept.leave()), pin?.check()]);
  if (pin?.problem != null) await flushToExit(data());
}

function storeRole(takeovers: Turns, home: Pin): StoreRole {
  return {
    reserve: 'maintain',
    takeovers,
    followsRemount: true,
    neverBlocks: true,
    isolatesStreams: true,
    diskCacheHome: home,
    errorDescriptor: front.storeDescriptor,
  };
}

async function start({ config, bootId, storeExists }: StartData): Promise<DataStarted> {
  const log = openLog(config, 'data');
  becomeDaemonProcess(log);
  const takeovers = new Turns();
  const home = await pinNodeDirectory(config);
  const opening = openAsSuccessor(config, storeExists, log, storeRole(takeovers, home));
  const [store, identity] = await Promise.all([
    opening,
    loadOrCreateIdentity(config.identityFile, async () => nodeKeyOf(await opening)),
  ]).catch(async (error: unknown) => {
    await home.close();
    throw error;
  });
  config.storeIdentity = store.pin?.identity;
  const net = await NetHost.start({
    identity,
    listen: [config.dataListen],
    clusterId: config.clusterId,
    purpose: 'data',
    traffic: ['bulk'],
    limits: DATA_LINK_LIMITS,
    clock: systemClock,
    log,
  });
  saveCompiledModules();
  const peers = new Peers(config.name, net, (link: Link) => volumes.watchLink(link));
  const meter = new IoMeter(systemClock);
  const services = createDataServices({
    config,
    store,
    request: channel.request,
    launchIndex: (env) => home.expectInPlace().then(() => launchIndex({ config, store, clock: systemClock, log }, env)),
    livenessEpoch: () => data().notices.livenessEpoch,
    level: () => data().notices.level,
    isOnDamageRecord: (block) => data().notices.isOnDamageRecord(block),
    takeovers,
    bootId: journalBootId(config, bootId),
    hostBootId: bootId,
    clientStorage: clientFile(config, home.path, bootId, log),
    clock: systemClock,
    log,
    linkTo: (node) => peers.link(node),
    hasLease: (node) => peers.hasLease(node),
    links: () => peers.reachable(),
    meter,
  });
  const { volumes, clients, routes, lease, barrier } = services;
  net.handle('bulk', routes.withFallback(volumes.sessions));
  const idOf = (name: string) => volumes.catalog.find(name)?.id;
  const unconfirmed = new UnconfirmedNames({ idOf, barrier, clock: systemClock });
  const names = new CurrentNames(volumes, (timeoutMs) => channel.request('barrier', { timeoutMs }), unconfirmed);
  const registered = new RegisteredClients({
    directory: names,
    stats: () => volumes.stats(),
    awaited: () => clients.awaitedVolumes(),
    livenessEpoch: () => data().notices.livenessEpoch,
    clientLimit: maxNbdClients(),
    register: (attachments) => channel.request('registerClients', attachments),
    clock: systemClock,
  });
  const servers = await serveNbd(config, registered, exportRegistry(config, services, names), log);
  const disconnects = new Disconnects(
    config.name,
    (volume) => servers.flatMap((server) => server.clientsOf(volume)),
    unconfirmed,
  );
  const notices = new ControlNotices(volumes, services, peers, lease, disconnects, servers);
  const kept = new KeptClients({ config, front, servers, volumes, disconnects, clock: systemClock, log });
  running = {
    ...services,
    meter,
    peers,
    notices,
    nodeStore: store,
    storeAccess: new StoreAccessWatch(store),
    sampleStoreKey: watchStoreKey(services),
    statusRecord: statusRecordStore(store, config.name),
    mount: new SharedMount(store.pin),
    isLogOnStoreDisk: await isLogOnStoreDisk(config),
    net,
    log,
    servers,
    kept,
    registered,
  };
  return { addresses: net.addresses, store: await services.classWatch.status(), storeIdentity: config.storeIdentity };
}

function clientFile(config: NodeConfig, directory: string, bootId: string, log: Log): ClientFile {
  const copyPath = () => hostCopyOf(config.nbd.socket, new NbdAlias(config).servedDirectory());
  return new ClientFile({ directory, copyPath, bootId, clusterId: config.clusterId, log });
}

function exportRegistry(
  { clusterId }: NodeConfig,
  { volumes, writers, clients, store }: DataServices,
  names: CurrentNames,
): ExportRegistry {
  return {
    catalog: volumes.catalog,
    current: names.afterBarrier.bind(names),
    clusterId,
    writers,
    clients,
    syncAgents: mountSyncs,
    healedBlocks: (id, root) => locateBlocks(store, root, data().notices.healedSince(id)),
  };
}

/** Serves NBD on the inherited listening sockets. Clients wait until `activate` has loaded the volumes. */
function serveNbd(
  { name, nbd }: NodeConfig,
  directory: DeviceDirectory,
  registry: ExportRegistry,
  log: Log,
): Promise<NbdServer[]> {
  const sockets = nbd.listen === null ? [{ tls: null }] : [{ tls: null }, { tls: nbd.tls }];
  const maxConnections = Math.ceil(maxNbdClients() / sockets.length);
  const options = { name, directory, registry, log, clock: systemClock, maxConnections, waits: true };
  const peerPid = openPeerPids(log);
  return Promise.all(
    sockets.map(({ tls }, place) =>
      NbdServer.listen({ fd: FIRST_NBD_DESCRIPTOR + place }, { ...options, tls, peerPid }),
    ),
  );
}

async function activate({ livenessEpoch, hadClients, ...table }: Activate): Promise<void> {
  refuseStartBelowFloor(table.level);
  const { notices, servers, kept, routes } = data();
  data().healings.setStamp(table.cacheStamp);
  data().healings.replaceDamaged(table.damagedBlocks ?? []);
  notices.liveness({ livenessEpoch });
  notices.table(table);
  data().volumes.loads.history.start();
  data().clients.begin(hadClients);
  // Resumed clients go first, so that new clients cannot take their names.
  await kept.arrive();
  data().registered.begin();
  data().writers.begin(data().volumes.allRecords());
  for (const server of servers) server.begin();
  await routes.begin();
}

const waitingDevices = new WaitingDevices(systemClock);

function probe(): DataProbes {
  const { index, meter, volumes, peers, nodeStore, servers } = data();
  // Not awaited, because a file server may hang. The next probe has the result.
  void nodeStore.pin?.check();
  const stats = volumes.stats();
  return {
    objectIndex: index.sample(),
    certificates: certificatesInUse(systemClock.wallMs()),
    ...recentErrors(meter, volumes.catalog),
    ...waitingDevices.sample(
      servers.flatMap((server) => server.deviceWaits()),
      volumes.catalog,
    ),
    ...probeRefusals(stats, volumes.catalog),
    ...probeWriteLogs(stats, volumes.catalog),
    ...data().diskCache.sample(),
    disconnected: peers.active().flatMap(({ name, connected }) => (connected ? [] : name)),
    losses: peers.losses(),
    isLogOnStoreDisk: data().isLogOnStoreDisk,
    storeProblem: nodeStore.pin?.problem ?? undefined,
    accessFault: data().storeAccess.sample(),
    storeKey: data().sampleStoreKey(),
    classes: data().classWatch.sample(),
  };
}

function statistics(): DataStatistics {
  const { meter, servers, peers } = data();
  return {
    ...meter.statistics(),
    readAhead: data().readAheadBudget.statistics,
    writeLog: data().logBudget?.statistics,
    diskCache: data().store.diskCache?.status(),
    unfencedBytes: data().volumes.unfencedBytes,
    clients: servers.reduce((sum, { clients }) => sum + clients, 0),
    clientLimit: maxNbdClients(),
    links: peers.active().map(({ name, connected }) => ({ peer: name, isUp: connected })),
  };
}

/**
 * The first step of a clean stop: completes requests in flight and accepts no new ones. While a client is attached,
 * this process would reacquire every volume that it releases.
 */
async function stopClients({ keep }: { keep: boolean }): Promise<void> {
  const { servers, kept, volumes, nodeStore } = data();
  const checked = nodeStore.pin?.check();
  volumes.stopThrottling();
  await data().writers.stop();
  await data().clients.stopWith(() => (keep ? kept.leave() : Promise.all(servers.map((server) => server.close()))));
  await checked;
}

/** The last step of a clean stop. */
async function close(): Promise<void> {
  const { index, net, store } = data();
  await index.stop();
  await net.stop();
  await store.close();
  await front.releaseStore();
}

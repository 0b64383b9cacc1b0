/**
 * The parts of a data process that need no socket: volumes, the supervisor of the index process, and the requests that
 * they serve.
 */

import { randomInt } from 'node:crypto';
import { type Clock, processExists, supports, type VolumeId } from '../../base/index.ts';
import type { BackupParts, NodeStore } from '../../blocker/index.ts';
import type { Peers } from '../../cluster/data-peers.ts';
import { IndexChild, type IndexChildOptions } from '../../cluster/index-child.ts';
import { IndexRoutes } from '../../cluster/index-routes.ts';
import type { ControlMethods, DataMethods } from '../../cluster/protocol.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { mayBeQemu, processStart } from '../../daemon/peer-pids.ts';
import { Tasks } from '../../daemon/tasks.ts';
import { PageCache, searchFor } from '../../mapper/index.ts';
import type { Link } from '../../net/index.ts';
import { blocksOf, epochOf, listLogs } from '../../recovery/log-inspection.ts';
import { hasPart, invalidateSets, readCopies, removeSets } from '../../recovery/registry-backups.ts';
import type { Command } from '../../registry/index.ts';
import type { Caller, Handlers, ParametersOf } from '../../rpc/index.ts';
import { classMethods } from '../../services/classes/data-methods.ts';
import type { ClientStorage } from '../../services/nbd-clients/client-file.ts';
import { ClientTable } from '../../services/nbd-clients/client-table.ts';
import { NamedWriters } from '../../services/nbd-clients/named-writers.ts';
import { sweeperMethods } from '../../services/nodes/removed-node-sweeper.ts';
import { ClassWatch } from '../../services/probes/classes.ts';
import { DiskCacheWatch } from '../../services/probes/disk-cache.ts';
import { storeKeyMethods } from '../../services/store-keys/data-methods.ts';
import {
  type Binding,
  BlockBudget,
  ClockedMergeRateLimiter,
  FencePacer,
  LogBudget,
  locateBlocks,
  NodeLease,
  ReadAheadBudget,
  type RegistryPort,
  sealLogs,
  type VolumeContext,
  Volumes,
} from '../../volume/index.ts';
import type { ControlNotices } from './control-notices.ts';
import { Healings } from './healings.ts';

/** The default of `volume.readAheadBytes`. For the `file` store, the kernel reads ahead. */
const RADOS_READ_AHEAD_BYTES = 64 << 20;

export interface DataServicesOptions
  extends Pick<
    VolumeContext,
    | 'livenessEpoch'
    | 'level'
    | 'takeovers'
    | 'bootId'
    | 'clock'
    | 'log'
    | 'linkTo'
    | 'hasLease'
    | 'meter'
    | 'isOnDamageRecord'
  > {
  readonly config: NodeConfig;
  readonly store: NodeStore;
  readonly hostBootId: string;
  /** Without it, the table of clients does not outlive the process. */
  readonly clientStorage?: ClientStorage;
  /** The links to all other nodes. */
  readonly links: () => readonly Link[];
  /** Sends a request to the control process. */
  readonly request: Caller<ControlMethods>;
  readonly launchIndex: IndexChildOptions['launch'];
}

export interface DataServices {
  readonly config: NodeConfig;
  readonly clock: Clock;
  readonly store: NodeStore;
  readonly lease: NodeLease;
  readonly volumes: Volumes;
  readonly writers: NamedWriters;
  readonly clients: ClientTable;
  readonly readAheadBudget: ReadAheadBudget;
  /** Null if the store has no write logs. */
  readonly logBudget: LogBudget | null;
  readonly healings: Healings;
  readonly diskCache: DiskCacheWatch;
  readonly classWatch: ClassWatch;
  readonly index: IndexChild;
  readonly routes: IndexRoutes;
  /** Resolves when this process has received everything that was committed before the call. */
  readonly barrier: () => Promise<void>;
  /** Returns the number of garbage events of this process and its index processes. It never decreases. */
  readonly countGarbageEvents: () => number;
}

export function createDataServices(options: DataServicesOptions): DataServices {
  const { config, store, links, request, launchIndex, hostBootId, clientStorage: _, ...shared } = options;
  const { bootId, clock, livenessEpoch, log, linkTo } = shared;
  const lease = new NodeLease(clock, config.ioTimeoutMs);
  // The method table cannot express which result type belongs to which command.
  const registry: RegistryPort = { propose: (command: Command) => request('propose', command) as Promise<never> };
  const mergeRate = config.volume.mergeBytesPerSecond;
  const { readAheadBytes = store.kind === 'rados' ? RADOS_READ_AHEAD_BYTES : 0 } = config.volume;
  const readAheadBudget = new ReadAheadBudget(clock, readAheadBytes);
  const logBudget = createLogBudget(options);
  const healings = new Healings(store, readAheadBudget, config.clusterId);
  let garbageEvents = 0;
  const clients = createClientTable(options, () => ({ volumes, writers }));
  const context: VolumeContext = {
    ...shared,
    clients,
    node: config.name,
    registry,
    blockStore: store,
    pageCache: new PageCache(),
    blockBudget: new BlockBudget(),
    damage: healings.damaged,
    ...(readAheadBytes > 0 && { readAheadBudget }),
    ...(logBudget && { logBudget }),
    fencePacer: new FencePacer(clock),
    lease: () => lease.current,
    mergeRateLimiter: mergeRate > 0 ? new ClockedMergeRateLimiter(clock, mergeRate) : null,
    onGarbageEvent: () => void garbageEvents++,
    ioTimeoutMs: config.ioTimeoutMs,
    drain: { isActive: () => index.isDrained, placeElsewhere: (id) => request('placeElsewhere', { id }) },
  };
  const volumes: Volumes = new Volumes(context);
  const writers: NamedWriters = new NamedWriters({
    ...context,
    bootId: hostBootId,
    clients,
    recordOf: (id) => volumes.catalog.visible(id),
    propose: (command) => request('propose', command),
  });
  const index: IndexChild = new IndexChild({
    config,
    bootId,
    launch: launchIndex,
    request,
    state: () => ({
      volumes: volumes.allRecords(),
      level: options.level?.() ?? 0,
      livenessEpoch: livenessEpoch(),
      deadlineMs: lease.current.deadline,
    }),
    record: () => routes.record,
    ensureOwner: async (id) => void (await (routes.isIndex(id) ? routes.ensureOwner() : volumes.takeOverForGc(id))),
    socketChanged: () => routes.announceOwner(),
    clock,
    log,
  });
  const barrier = () => request('barrier', {});
  const routes = new IndexRoutes({ config, index, registry, linkTo, links, clock });
  const countGarbageEvents = () => garbageEvents + index.garbageEvents;
  return {
    config,
    clock,
    store,
    lease,
    volumes,
    writers,
    clients,
    readAheadBudget,
    logBudget,
    healings,
    diskCache: new DiskCacheWatch(() => store.diskCache?.status(), clock),
    classWatch: new ClassWatch(store, clock),
    index,
    routes,
    countGarbageEvents,
    barrier,
  };
}

function createLogBudget({ config, store, links, level, clock, log }: DataServicesOptions): LogBudget | null {
  const measure = store.measureLogSpace?.bind(store);
  if (measure === undefined) return null;
  const memoryBytes = () => (supports(level?.() ?? 0, 'writeLog') ? config.volume.writeLogBytes : 0);
  const hasClasses = () => store.classes?.isInUse === true;
  return new LogBudget({ memoryBytes, countNodes: () => links().length + 1, measure, hasClasses, clock, log });
}

function createClientTable(
  { config, clientStorage, request, level, clock, log }: DataServicesOptions,
  parts: () => Pick<DataServices, 'volumes' | 'writers'>,
): ClientTable {
  return new ClientTable({
    storage: clientStorage ?? { read: () => [], write: async () => undefined },
    processes: { exists: processExists, startOf: processStart, reconnectsByItself: mayBeQemu },
    recordOf: (id) => parts().volumes.recordById(id),
    newId: () => randomInt(1, 2 ** 48),
    onRefused({ id, ...client }) {
      log.warn({ volume: id, ...client }, 'refused a writer');
      // Without a quorum the event is lost, and the log and the health finding remain.
      request('propose', { type: 'noteRefusal', id, node: config.name, ...client }).catch(() => undefined);
    },
    onNameChange: (id, link, event) => parts().writers.update(id, link, event),
    isRuleEnabled: () => supports(level?.() ?? 0, 'oneWriter'),
    hasStickyOpen(id) {
      const holders = parts().volumes.recordById(id)?.hold?.holders ?? [];
      return holders.some(({ node, sticky }) => node === config.name && sticky);
    },
    clock,
  });
}

async function checkpointForGc(data: DataServices, { timeoutMs, ids }: ParametersOf<DataMethods, 'checkpointForGc'>) {
  await data.volumes.checkpointForGc(timeoutMs, ids);
  return { garbageEvents: data.countGarbageEvents() };
}

/** Returns the RPC handlers that read stored logs and maps, without taking ownership. */
function inspectionMethods(data: () => DataServices) {
  return {
    listLogs: () => listLogs(data().store),
    epochOf: ({ id }) => epochOf(data().store, id),
    blocksOf: (source) => blocksOf(data().store, source),
    searchMap: ({ root, blocks }) => searchFor(data().store, blocks)(root, null),
    locateBlocks: ({ root, blocks }) => locateBlocks(data().store, root, blocks),
  } satisfies Partial<Handlers<DataMethods>>;
}

function registryBackupMethods(parts: () => BackupParts) {
  return {
    writeCopy: ({ set, part, bytes }) => parts().writePart({ set, part }, Buffer.from(bytes, 'base64')),
    hasCopy: (name) => hasPart(parts(), name),
    removeCopies: ({ sets }) => removeSets(parts(), sets),
    invalidateCopies: ({ sets }) => invalidateSets(parts(), sets),
    readCopies: () => readCopies(parts()),
    listCopies: async () => (await parts().listParts()).map(({ set }) => set),
  } satisfies Partial<Handlers<DataMethods>>;
}

/** Returns the RPC handlers that these services implement. `data` is called for each request. */
export function serviceMethods(
  data: () => DataServices & { readonly notices: ControlNotices; readonly peers: Pick<Peers, 'record'> },
) {
  const tasks = new Tasks();
  // A process that resumes from a stall reads a request before the notices that make it late. A process may also be
  // behind the sender.
  const whenCurrent =
    <Request extends Binding & { id: VolumeId }, Result>(serve: (request: Request) => Promise<Result>) =>
    async (request: Request) => {
      const { volumes, barrier } = data();
      const { id, epoch } = request;
      if (epoch !== undefined && !volumes.serves(id, epoch)) await barrier();
      return serve(request);
    };
  return {
    ...registryBackupMethods(() => data().store.backups),
    ...sweeperMethods(() => data().store),
    ...storeKeyMethods(data),
    ...classMethods(() => data().store),
    ...inspectionMethods(data),
    keptSnapshots: (query) => data().index.call('keptSnapshots', query),
    table: (table) => {
      data().healings.skipTo(table.cacheStamp);
      data().healings.replaceDamaged(table.damagedBlocks ?? []);
      data().notices.table(table);
    },
    registry: (notice) => data().notices.registry(notice),
    damageChanged: ({ entry, isDropped }) => {
      if (entry.isHealed) data().healings.evict(entry);
      data().healings.setDamaged(entry, !entry.isHealed && !isDropped);
      data().notices.damageChanged(entry, isDropped);
    },
    cacheStamp: ({ stamp }) => data().healings.setStamp(stamp),
    lease: (notice) => data().notices.lease(notice),
    liveness: (notice) => data().notices.liveness(notice),
    ping: () => undefined,
    snapshot: whenCurrent(({ id, name, volumeName, run, ...binding }) =>
      data().volumes.snapshot(id, name, volumeName, run, binding),
    ),
    handOver: whenCurrent(({ id, to, ...binding }) => data().volumes.handOver(id, data().peers.record(to), binding)),
    own: whenCurrent(({ id, ...binding }) =>
      data().routes.isIndex(id) ? data().index.call('own', {}) : data().volumes.own(id, binding),
    ),
    resize: whenCurrent(({ id, ...request }) => data().volumes.resize(id, request)),
    remove: whenCurrent(({ id, ...request }) => data().volumes.removeVolume(id, request)),
    check: (request) =>
      tasks.run(request, (task) =>
        data().volumes.check(request.id, {
          signal: task.signal,
          progress(done, total) {
            task.progress = { done, total, unit: 'blocks' };
          },
        }),
      ),
    task: (query) => tasks.status(query) ?? data().index.task(query),
    checkIndex: (request) => data().index.call('checkIndex', request),
    repairIndex: (request) => data().index.call('repairIndex', request),
    indexProgress: () => data().index.progress('indexProgress'),
    checkpointForGc: (request) => checkpointForGc(data(), request),
    groupStep: (request) => data().volumes.groups.serve(request),
    mergeBlocks: ({ id, blocks }) => data().volumes.mergeBlocks(id, blocks),
    root: ({ id, mayLackWrites }) => data().volumes.root(id, mayLackWrites),
    roots: ({ id }) => data().volumes.roots(id),
    diff: (request) => data().volumes.diff(request),
    stats: ({ ids }) => [...data().volumes.stats(ids), ...data().clients.awaitedClients(ids)],
    load: (query) => ({ ...data().volumes.loads.windows.report(query), ...data().diskCache.sample() }),
    loadHistory: (query) => data().volumes.loads.history.report(query),
    volumeSeries: ({ limit }) => data().volumes.loads.series.scrape(limit),
    sealLogs: ({ seals }) => sealLogs(data().store, seals),
    storedBlocks: ({ ids }) => data().volumes.storedBlocks(ids),
    collect: (cycle) => data().index.call('collect', cycle),
    stopCollecting: () => data().index.stopCollecting(),
    scopeOwners: (query) => data().index.call('scopeOwners', query),
    collectRemovals: (request) => data().index.call('collectRemovals', request),
    stopRemovals: () => data().index.call('stopRemovals', {}),
    collection: () => data().index.progress('collection'),
    collected: () => {
      data().store.closeIdle();
      data().index.notify('collected', {});
    },
    avoidIndex: () => data().index.avoidIndex(),
    endDrain: () => data().index.endDrain(),
    owned: async () => {
      const index = await data().index.owned();
      return [...data().volumes.owned(), ...index];
    },
    release: ({ id, epoch }) =>
      data().routes.isIndex(id) ? data().index.release() : data().volumes.release(id, epoch),
    storeStatus: () => data().classWatch.status(),
  } satisfies Partial<Handlers<DataMethods>>;
}

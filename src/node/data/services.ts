/**
 * The parts of a data process that need no socket: volumes, the object index and garbage collection, and the requests
 * that they serve.
 */
import type { NodeStore } from '../../blocker/index.ts';
import { PageCache } from '../../mapper/index.ts';
import type { Link } from '../../net/index.ts';
import { IndexOwner, IndexRepairs } from '../../objects/index.ts';
import type { Command } from '../../registry/index.ts';
import type { Caller, Handlers } from '../../rpc/index.ts';
import {
  ClockedMergeRateLimiter,
  NodeLease,
  type RegistryPort,
  type VolumeContext,
  Volumes,
} from '../../volume/index.ts';
import type { NodeConfig } from '../config.ts';
import type { ControlMethods, DataMethods } from '../protocol.ts';
import type { ControlNotices } from './control-notices.ts';
import { GcRuns } from './gc-runs.ts';
import { IndexRoutes } from './index-routes.ts';
import { blocksOf, epochOf, keptSnapshotsOf, listLogs } from './log-inspection.ts';
import type { Peers } from './peers.ts';
import { readCopies, removeSets } from './registry-backups.ts';

export interface DataServicesOptions
  extends Pick<
    VolumeContext,
    'livenessEpoch' | 'level' | 'takeovers' | 'bootId' | 'clock' | 'log' | 'linkTo' | 'meter'
  > {
  readonly config: NodeConfig;
  readonly store: NodeStore;
  /** The links to all other nodes. */
  readonly links: () => readonly Link[];
  /** Sends a request to the control process. */
  readonly request: Caller<ControlMethods>;
}

export interface DataServices {
  readonly store: NodeStore;
  readonly lease: NodeLease;
  readonly volumes: Volumes;
  readonly files: IndexOwner;
  readonly repairs: IndexRepairs;
  readonly routes: IndexRoutes;
  readonly gcRuns: GcRuns;
}

export function createDataServices({ config, store, links, request, ...shared }: DataServicesOptions): DataServices {
  const { bootId, clock, level, log, linkTo } = shared;
  const lease = new NodeLease(clock, config.ioTimeoutMs);
  // The method table cannot express which result type belongs to which command.
  const registry: RegistryPort = { propose: (command: Command) => request('propose', command) as Promise<never> };
  const mergeRate = config.volume.mergeBytesPerSecond;
  const context: VolumeContext = {
    ...shared,
    node: config.name,
    registry,
    blockStore: store,
    pageCache: new PageCache(),
    lease: () => lease.current,
    mergeRateLimiter: mergeRate > 0 ? new ClockedMergeRateLimiter(clock, mergeRate) : null,
    ioTimeoutMs: config.ioTimeoutMs,
  };
  const volumes = new Volumes(context);
  const files = new IndexOwner(context);
  const routes = new IndexRoutes({ config, owner: files, registry, linkTo, links, level, clock });
  const gcRuns = new GcRuns({
    store,
    bootId,
    volumes,
    own: (id) => (files.isTable(id) ? routes.ensureOwner() : volumes.own(id)),
    config: config.gc,
    barrier: () => request('barrier', {}),
    copied: () => request('copied', {}),
    clock,
    log,
  });
  return { store, lease, volumes, files, repairs: new IndexRepairs(context, files), routes, gcRuns };
}

/** Returns the RPC handlers that these services implement. `data` is called for each request. */
export function serviceMethods(
  data: () => DataServices & { readonly notices: ControlNotices; readonly peers: Pick<Peers, 'record'> },
) {
  return {
    writeCopy: ({ set, part, bytes }) => data().store.backups.writePart({ set, part }, Buffer.from(bytes, 'base64')),
    hasCopy: async (name) => (await data().store.backups.readPart(name)) !== null,
    removeCopies: ({ sets }) => removeSets(data().store.backups, sets),
    readCopies: () => readCopies(data().store.backups),
    listCopies: async () => (await data().store.backups.listParts()).map(({ set }) => set),
    listLogs: () => listLogs(data().store),
    epochOf: ({ id }) => epochOf(data().store, id),
    blocksOf: (source) => blocksOf(data().store, source),
    keptSnapshots: (query) => keptSnapshotsOf(data().store, query),
    table: (table) => data().notices.table(table),
    registry: (notice) => data().notices.registry(notice),
    lease: (notice) => data().notices.lease(notice),
    liveness: (notice) => data().notices.liveness(notice),
    ping: () => undefined,
    snapshot: ({ id, name, volumeName }) => data().volumes.snapshot(id, name, volumeName),
    handOver: ({ id, to }) => data().volumes.handOver(id, data().peers.record(to)),
    own: ({ id }) => (data().files.isTable(id) ? data().files.own() : data().volumes.own(id)),
    resize: ({ id, ...resize }) => data().volumes.resize(id, resize),
    remove: ({ id }) => data().volumes.removeVolume(id),
    check: ({ id }) => data().volumes.check(id),
    checkIndex: ({ record }) => data().repairs.check(record),
    repairIndex: ({ record }) => data().repairs.repair(record),
    indexProgress: () => data().repairs.progress,
    root: ({ id }) => data().volumes.root(id),
    diff: (request) => data().volumes.diff(request),
    stats: ({ ids }) => data().volumes.stats(ids),
    storedBlocks: ({ ids }) => data().volumes.storedBlocks(ids),
    collect: (cycle) => data().gcRuns.collect(cycle),
    stopCollecting: () => data().gcRuns.stop(),
    collection: () => data().gcRuns.progress,
    collected: () => data().store.closeIdle(),
    avoidIndex: () => data().files.stopAcquiring(),
    owned: () => [...data().volumes.owned(), ...data().files.owned()],
    release: ({ id }) => (data().files.isTable(id) ? data().files.release() : data().volumes.release(id)),
    storeStatus: () => data().store.status(),
  } satisfies Partial<Handlers<DataMethods>>;
}

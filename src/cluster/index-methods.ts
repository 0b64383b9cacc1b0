/** The RPC methods between the index process, the data process and the clients of the object index. */
import type { IndexProbe } from '../api/probes.ts';
import type { Epoch, VolumeId } from '../base/index.ts';
import type { NodeConfig } from '../daemon/config.ts';
import type { VolumeRecord } from '../registry/index.ts';
import { method, type None } from '../rpc/index.ts';
import {
  CONTROL_PROCESS,
  DATA_PROCESS,
  ESSENTIAL,
  type IndexCall,
  type LeaseNotice,
  type RegistryTable,
  WITH_VOLUMES,
} from './protocol.ts';

/** The index process's socket in the node's directory. Its name must not be longer than `admin.sock`. */
export const INDEX_SOCKET = 'index.sock';
/** The descriptor of the socket on which an index process talks to its parent. */
export const PARENT_DESCRIPTOR = 3;

export interface StartIndex {
  readonly config: NodeConfig;
  readonly bootId: string;
}

/** All that the data process has received from the control process so far. Later changes follow as notices. */
export interface IndexState extends LeaseNotice {
  readonly volumes: VolumeRecord[];
  readonly level: number;
  readonly isDrained: boolean;
}

/** The forwarding node has its own timeout. `IndexRequests` decides whether a request may be retried. */
const REQUEST = { timeoutMs: Number.POSITIVE_INFINITY };
export interface ChargedCall extends IndexCall {
  /** The account whose turn the call uses. */
  readonly payer?: string | undefined;
}

/** Needs an owner that has opened the index, but reads no page and changes nothing. */
export const INDEX_PROBE = { name: 'keepGenerations', request: { generations: [], released: [] } } satisfies IndexCall;

/** An `IndexCall` and its result, both as JSON, which the data process passes on without parsing. */
const relay = method<Uint8Array, Uint8Array>(REQUEST);
const files = method<IndexCall, unknown>(REQUEST);

const data = DATA_PROCESS.methods;

export const INDEX_PROCESS = {
  name: 'the index process of this node',
  methods: {
    /** Must precede all methods but `ping`. Returns the path of the socket on which the process listens, if any. */
    start: method<StartIndex, { socket: string | null }>(ESSENTIAL),
    activate: method<IndexState>(WITH_VOLUMES),
    relay,
    /** These two acquire and release the object index. */
    own: method<None, { epoch: Epoch }>(ESSENTIAL),
    release: method<None>(ESSENTIAL),
    probe: method<None, IndexProbe>(ESSENTIAL),
    // The data process passes these on.
    table: method<Pick<RegistryTable, 'volumes' | 'nodes' | 'level'>>(WITH_VOLUMES),
    registry: data.registry,
    lease: data.lease,
    liveness: data.liveness,
    ping: data.ping,
    avoidIndex: data.avoidIndex,
    endDrain: data.endDrain,
    owned: data.owned,
    checkIndex: data.checkIndex,
    repairIndex: data.repairIndex,
    task: data.task,
    indexProgress: data.indexProgress,
    keptSnapshots: data.keptSnapshots,
    collect: data.collect,
    stopCollecting: data.stopCollecting,
    scopeOwners: data.scopeOwners,
    collectRemovals: data.collectRemovals,
    stopRemovals: data.stopRemovals,
    collection: data.collection,
    collected: data.collected,
  },
};

/** The data process, as its index process calls it. It passes the control process's methods on. */
export const INDEX_PARENT = {
  name: DATA_PROCESS.name,
  methods: {
    ...CONTROL_PROCESS.methods,
    /** Gives a volume or the object index an owner. Fails with `stale-epoch` if it has another one already. */
    ensureOwner: method<{ id: VolumeId }>(ESSENTIAL),
    /** See `VolumeContext.onGarbageEvent`. */
    garbageEvent: method<None>(ESSENTIAL),
  },
};

/** The object index on the socket of the data process, which routes each request to the owner. */
export const INDEX_ROUTER = { name: DATA_PROCESS.name, methods: { files, relay } };
/** The object index on the socket of the index process. */
export const LOCAL_INDEX = { name: INDEX_PROCESS.name, methods: { files } };
/** The object gateway or the control process, on either socket. */
export const INDEX_CLIENT = {
  name: 'the client',
  methods: {
    /** Names the socket of the index process while this node is the owner. It is only a hint. */
    owner: method<{ socket: string | null }>(ESSENTIAL),
  },
};

export type IndexProcessMethods = typeof INDEX_PROCESS.methods;
export type IndexParentMethods = typeof INDEX_PARENT.methods;
export type IndexRouterMethods = typeof INDEX_ROUTER.methods;
export type LocalIndexMethods = typeof LOCAL_INDEX.methods;
export type IndexClientMethods = typeof INDEX_CLIENT.methods;

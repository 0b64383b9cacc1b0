/**
 * The client for a Ceph cluster. Reads, writes and each kind of blocking call have their own window, because a
 * stalled OSD blocks each in its own way: a write needs all replicas, a read only the primary. The pool of each storage
 * class has windows of its own, so that its stall delays no other.
 *
 * Operation objects are pooled, so an operation allocates no promise and no closure. An operation references its buffer
 * until it completes: librados accesses that memory from its own threads, so no timeout releases it earlier. Operations
 * queue while their window is full, and callers must bound that queue.
 *
 * librados has one connection to each OSD, on which a small operation waits for all data before it. Streams can
 * therefore get a second librados client. Both use the same windows and slots. RADOS orders the operations on an object
 * only within one of them.
 */
import { assert, type Clock, type Log, pause, type Timer, type VolumeId } from '../../base/index.ts';
import {
  BLOCKS_POOL,
  CLASSES,
  type Extents,
  isBlock,
  loadBinding,
  MAPS_POOL,
  type NativeBinding,
  type NativeCluster,
  poolOf,
} from './binding.ts';
import { BLOCKLISTED, CLOSED, connectError } from './errors.ts';
import { keyError } from './key-types.ts';
import { CALL_LIMITS, CALL_SLOTS, READ_LIMITS, READ_SLOTS, streamLimits, WRITE_SLOTS, writeLimits } from './limits.ts';
import { assertShape } from './operation-shapes.ts';
import { StreamLimiter } from './stream-limiter.ts';
import { Window, type WindowLimits } from './window.ts';

/** A slower operation is logged but not abandoned: only its completion determines its outcome. */
const SLOW_MS = 10_000;
const SLOW_CHECK_MS = 2000;
const CLOSE_CHECK_MS = 10;
/** The most results that the binding delivers in one call. */
const RESULTS_AT_ONCE = 4096;

/** `read` is asynchronous in librados. Each of the others blocks its own threads of the binding. */
type CallKind = 'read' | 'monitors' | 'listing' | 'extents';
export type NativeCall = (cluster: NativeCluster, slot: number, binding: NativeBinding) => void;

interface CallReply {
  readonly result: number;
  readonly text: string;
}

/** The receiver of an operation's completion. */
export interface OperationTarget {
  /** `result` is negative for an error. The operation is reused after this call returns. */
  completed(operation: RadosOperation, result: number): void;
}

export class RadosOperation {
  target: OperationTarget | null = null;
  /** An opaque value for the target. */
  waiter: unknown = null;
  startedMs = 0;
  /** The steps of a mutation; 0 for a read. */
  steps = 0;
  /** The volume in whose share of the write window the operation runs. Null for other writes, and for most reads. */
  volume: VolumeId | null = null;
  /** The volume that an operation on a block object serves, if any. */
  requester: VolumeId | null = null;
  /** Selects the limiter and the librados client for streams. */
  isStream = false;
  kind = 0;
  first = 0;
  second = 0;
  epoch = 0;
  offset = 0;
  length = 0;
  expectedBytes = 0;
  /** The buffer to write from or to read into. */
  bytes: Uint8Array | null = null;
  /** Several ranges, in place of `bytes`. `length` is their total size. */
  extents: Extents | null = null;
  /** Replaces the read or the mutation. */
  call: ((slot: number) => void) | null = null;
  /** See `WindowEntry`. */
  flow = 0;
  chargedBytes = 0;
  next: RadosOperation | null = null;
  /** Set when the operation is submitted, unless it is a call. */
  lane: Lane | null = null;
  /** Set when the operation starts. */
  window: Window<RadosOperation> | null = null;
  windowSlot = 0;

  get sizeBytes(): number {
    return this.extents === null ? (this.bytes?.byteLength ?? 0) : this.length;
  }
}

/** The limits of the operations in one pool. */
interface Lane {
  readonly reads: Window<RadosOperation>;
  readonly writes: Window<RadosOperation>;
  readonly streams: StreamLimiter<RadosOperation>;
}

export interface RadosConnection {
  /** The Ceph user name, without the `client.` prefix. */
  readonly user: string;
  readonly confFile: string;
  readonly mapsPool: string;
  readonly blocksPool: string;
  readonly namespace: string;
  /** Opens a second librados client for streams. It is worth its memory in a process that serves guests. */
  readonly isolatesStreams?: boolean;
  /**
   * Called when the cluster has blocklisted this client, before any operation reports the error. The client is unusable
   * from then on, and the outcome of its operations in flight is unknown. The callback must end the process.
   */
  readonly onBlocklisted: () => void;
}

export class RadosClient {
  private readonly binding: NativeBinding;
  private readonly cluster: NativeCluster;
  /** The same as `cluster` unless streams are isolated. */
  private readonly streamCluster: NativeCluster;
  private readonly connection: RadosConnection;
  /** The operations in flight, by the binding's slot. */
  private readonly inFlight: (RadosOperation | null)[] = [];
  private readonly freeSlots: number[] = [];
  private readonly windows: Window<RadosOperation>[] = [];
  /** By pool. Without classes, the blocks pool shares the lane of the maps pool. */
  private readonly lanes: Lane[];
  /** The pools that were opened, by their number. `id` is Ceph's. */
  private readonly pools = new Map<number, { readonly name: string; id: number | null }>();
  private readonly calls: Record<CallKind, Window<RadosOperation>>;
  private osdCount = Number.POSITIVE_INFINITY;
  private readonly idle: RadosOperation[] = [];
  private readonly clock: Clock;
  private readonly log: Log;
  private timer: Timer | null = null;
  private slowReported = false;
  private isClosing = false;

  private constructor(clock: Clock, log: Log, connection: RadosConnection) {
    this.connection = connection;
    this.clock = clock;
    this.log = log;
    this.binding = loadBinding();
    this.cluster = this.openCluster();
    this.streamCluster = connection.isolatesStreams ? this.openCluster() : this.cluster;
    const lane = this.newLane();
    this.lanes = [lane, lane];
    const blocking = () => this.addWindow(CALL_SLOTS, CALL_LIMITS);
    this.calls = { read: lane.reads, monitors: blocking(), listing: blocking(), extents: blocking() };
  }

  private openCluster(): NativeCluster {
    const results = new Int32Array(2 * RESULTS_AT_ONCE);
    return this.binding.open(results, (count) => this.deliver(results, count));
  }

  private get clusters(): NativeCluster[] {
    return [...new Set([this.cluster, this.streamCluster])];
  }

  static async connect(connection: RadosConnection, clock: Clock, log: Log): Promise<RadosClient> {
    const client = new RadosClient(clock, log, connection);
    try {
      await client.connectToMonitors();
      await client.openPool(MAPS_POOL, connection.mapsPool);
      await client.openPool(BLOCKS_POOL, connection.blocksPool).catch(async (error: unknown) => {
        // The other classes work without the default one.
        const list = await client.call('read', (cluster, slot, binding) => binding.stat(cluster, slot, CLASSES, 0, 0));
        if (list.result < 0) throw error;
      });
    } catch (error) {
      await client.close();
      throw error;
    }
    client.watch();
    return client;
  }

  private async connectToMonitors(): Promise<void> {
    const { user, confFile } = this.connection;
    const replies = await this.callEach((cluster, slot, binding) => binding.connect(cluster, slot, user, confFile));
    const failure = replies.find(({ result }) => result < 0);
    if (failure === undefined) return;
    const { result, text: step } = failure;
    const ofKey = step === 'connection' ? keyError(result, confFile, user, this.binding.libradosVersion()) : null;
    throw ofKey ?? connectError(result, step, user, confFile);
  }

  /** Returns the number for a further pool. */
  addPool(): number {
    return this.lanes.push(this.newLane()) - 1;
  }

  separateBlocksPool(): void {
    if (this.lanes[BLOCKS_POOL] === this.lanes[MAPS_POOL]) this.lanes[BLOCKS_POOL] = this.newLane();
  }

  /** Looks the name up. A repetition replaces the pool if another one has that name now. */
  async openPool(pool: number, name: string): Promise<void> {
    const { user, confFile, namespace } = this.connection;
    const opened = { name, id: null as number | null };
    this.pools.set(pool, opened);
    const open: NativeCall = (cluster, slot, binding) => binding.openPool(cluster, slot, pool, name, namespace);
    const replies = this.isClosing ? [{ result: CLOSED }] : await this.callEach(open);
    const result = Math.min(...replies.map((reply) => reply.result));
    if (result < 0) throw connectError(result, `pool '${name}'`, user, confFile);
    opened.id = result;
  }

  /** Returns Ceph's id of a pool, or null if it is not open. */
  idOf(pool: number): number | null {
    return this.pools.get(pool)?.id ?? null;
  }

  /** Returns Ceph's id of the pool that was opened under a name, which it may no longer have. */
  idOpenedAs(name: string): number | null {
    return [...this.pools.values()].find((pool) => pool.name === name && pool.id !== null)?.id ?? null;
  }

  nameOf(pool: number): string {
    return this.pools.get(pool)?.name ?? String(pool);
  }

  private newLane(): Lane {
    const streams = new StreamLimiter<RadosOperation>(this.clock, (operation) => this.enterWindow(operation));
    streams.limits = streamLimits(this.osdCount);
    const writes = this.addWindow(WRITE_SLOTS, writeLimits(this.osdCount));
    return { reads: this.addWindow(READ_SLOTS, READ_LIMITS), writes, streams };
  }

  private addWindow(slots: number, limits: WindowLimits): Window<RadosOperation> {
    const window = new Window<RadosOperation>(slots, limits, (windowSlot, operation) => {
      const slot = this.freeSlots.pop() ?? this.inFlight.length;
      this.inFlight[slot] = operation;
      operation.window = window;
      operation.windowSlot = windowSlot;
      this.start(slot, operation);
    });
    this.windows.push(window);
    return window;
  }

  /** The bytes of large operations that may be in flight beside small ones. */
  get streamBytes(): number {
    return streamLimits(this.osdCount).sharedBytes;
  }

  /** Sizes the limits for writes and streams. Until then they are those for a large cluster. */
  setOsdCount(count: number): void {
    this.osdCount = count;
    for (const { writes, streams } of this.lanes) {
      writes.limits = writeLimits(count);
      streams.limits = streamLimits(count);
    }
  }

  /** Returns a pooled operation for the caller to fill in and `submit`. */
  take(target: OperationTarget): RadosOperation {
    const operation = this.idle.pop() ?? new RadosOperation();
    operation.target = target;
    return operation;
  }

  submit(operation: RadosOperation): void {
    if (this.isClosing) {
      process.nextTick(refuseClosed, operation);
      return;
    }
    operation.startedMs = this.clock.nowMs();
    const lane = this.lanes[poolOf(operation.kind, operation.first)]!;
    operation.lane = lane;
    if (operation.isStream) {
      lane.streams.submit(operation);
      return;
    }
    if (isBlock(operation.kind)) lane.streams.recordSmall(operation.requester, operation.startedMs);
    this.enterWindow(operation);
  }

  private enterWindow(operation: RadosOperation): void {
    const { steps, volume, kind } = operation;
    const { reads, writes } = operation.lane!;
    if (steps === 0 && volume === null) {
      // A generation belongs to one volume, image or gateway.
      operation.flow = operation.first;
      reads.submit(operation);
      return;
    }
    // Other writes have one flow for each kind of object.
    operation.flow = volume ?? -1 - kind;
    // The gateway limits the memory of uploads, and guarantees each account a share.
    const isUpload = volume === null && isBlock(kind);
    if (steps !== 0 && !isUpload) operation.chargedBytes = operation.sizeBytes;
    writes.submit(operation);
  }

  private start(slot: number, operation: RadosOperation): void {
    const { kind, first, second, offset, bytes, extents, call } = operation;
    if (call !== null) {
      call(slot);
      return;
    }
    const cluster = operation.isStream ? this.streamCluster : this.cluster;
    if (operation.steps === 0 && extents !== null) {
      this.binding.readExtents(cluster, slot, kind, first, second, extents);
      return;
    }
    if (operation.steps === 0) {
      assert(bytes !== null, 'a read has a buffer');
      this.binding.read(cluster, slot, kind, first, second, offset, bytes);
      return;
    }
    const { steps, epoch, length, expectedBytes } = operation;
    assertShape(steps, extents);
    const data = extents ?? bytes;
    this.binding.mutate(cluster, slot, kind, first, second, steps, epoch, offset, length, data, expectedBytes);
  }

  private deliver(results: Int32Array, count: number): void {
    for (let at = 0; at < count; at++) {
      const slot = results[2 * at] as number;
      const result = results[2 * at + 1] as number;
      if (result === BLOCKLISTED) this.connection.onBlocklisted();
      const operation = this.inFlight[slot];
      assert(operation != null, 'a completed operation was submitted');
      // A call takes its text before the slot is reused.
      operation.target?.completed(operation, result);
      this.inFlight[slot] = null;
      this.freeSlots.push(slot);
      operation.window!.release(operation.windowSlot);
      if (operation.isStream) operation.lane!.streams.release(operation);
      this.recycle(operation);
    }
  }

  private recycle(operation: RadosOperation): void {
    operation.volume = null;
    operation.requester = null;
    operation.isStream = false;
    operation.call = null;
    operation.flow = 0;
    operation.chargedBytes = 0;
    operation.target = null;
    operation.waiter = null;
    operation.bytes = null;
    operation.extents = null;
    operation.steps = 0;
    operation.first = 0;
    operation.second = 0;
    operation.epoch = 0;
    operation.offset = 0;
    operation.length = 0;
    operation.expectedBytes = 0;
    this.idle.push(operation);
  }

  /** Makes a call off the data path. Resolves to the librados result and the call's text output. */
  call(kind: CallKind, start: NativeCall): Promise<CallReply> {
    return this.callUnlessClosing(this.calls[kind], start);
  }

  /** Like a `read` call, in the window of a pool. */
  callIn(pool: number, start: NativeCall): Promise<CallReply> {
    return this.callUnlessClosing(this.lanes[pool]!.reads, start);
  }

  private async callUnlessClosing(window: Window<RadosOperation>, start: NativeCall): Promise<CallReply> {
    return this.isClosing ? { result: CLOSED, text: '' } : this.submitCall(window, start, this.cluster);
  }

  private submitCall(window: Window<RadosOperation>, start: NativeCall, cluster: NativeCluster): Promise<CallReply> {
    return new Promise((resolve) => {
      let usedSlot = 0;
      const operation = this.take({
        completed: (_, result) => resolve({ result, text: this.binding.takeText(cluster, usedSlot) }),
      });
      operation.startedMs = this.clock.nowMs();
      operation.call = (slot) => {
        usedSlot = slot;
        start(cluster, slot, this.binding);
      };
      window.submit(operation);
    });
  }

  private callEach(start: NativeCall): Promise<CallReply[]> {
    return Promise.all(this.clusters.map((cluster) => this.submitCall(this.calls.monitors, start, cluster)));
  }

  /** Runs one operation and resolves to its result. `fill` sets the operation's fields. */
  run(fill: (operation: RadosOperation) => void): Promise<number> {
    return new Promise((resolve) => {
      const operation = this.take({ completed: (_, result) => resolve(result) });
      fill(operation);
      this.submit(operation);
    });
  }

  private watch(): void {
    this.timer = this.clock.setTimer(SLOW_CHECK_MS, () => {
      const nowMs = this.clock.nowMs();
      let [slow, waiting] = [0, 0];
      for (const window of this.windows) {
        for (const operation of window.slots) if (operation !== null && nowMs - operation.startedMs > SLOW_MS) slow++;
        waiting += window.waiting;
        window.dropIdleFlows();
      }
      for (const { streams } of this.lanes) streams.dropIdleFlows();
      if (slow > 0 && !this.slowReported)
        this.log.warn({ slow, waiting }, 'Ceph has not responded for some time; I/O is waiting');
      if (slow === 0 && this.slowReported) this.log.info({}, 'Ceph is responding again');
      this.slowReported = slow > 0;
      this.watch();
    });
  }

  /**
   * Waits for the submitted operations and calls, which use the pools, and fails later ones: a prefetch or a listing
   * can outlast its client.
   */
  async close(): Promise<void> {
    this.isClosing = true;
    // An operation waits, in a window or in the limiter, only while another is in flight.
    while (this.freeSlots.length < this.inFlight.length) await pause(this.clock, CLOSE_CHECK_MS);
    this.timer?.cancel();
    await this.callEach((cluster, slot, binding) => binding.close(cluster, slot));
    for (const cluster of this.clusters) this.binding.dispose(cluster);
  }
}

function refuseClosed(operation: RadosOperation): void {
  operation.target?.completed(operation, CLOSED);
}

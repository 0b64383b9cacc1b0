/**
 * The client for a Ceph cluster. Numbered slots bound the operations that are in flight in librados.
 *
 * Operation objects are pooled, so an operation allocates no promise and no closure. An operation references its buffer
 * until it completes: librados accesses that memory from its own threads, so no timeout releases it earlier. Operations
 * queue while all slots are in use, and callers must bound that queue.
 */
import { assert, type Clock, type Log, type Timer } from '../../base/index.ts';
import { type Extents, loadBinding, type NativeBinding, type NativeCluster } from './binding.ts';
import { BLOCKLISTED, connectError } from './errors.ts';

/** The limits on operations in flight in librados and on their bytes, of which librados keeps copies. */
const SLOTS = 1024;
const MAX_BYTES = 64 << 20;
/** Separate slots for calls off the data path, so that a saturated data path cannot starve them. */
const MAINTENANCE_SLOTS = 16;
/** A slower operation is logged but not abandoned: only its completion determines its outcome. */
const SLOW_MS = 10_000;
const SLOW_CHECK_MS = 2000;

/** The receiver of an operation's completion. */
export interface OperationTarget {
  /** `result` is negative for an error. The operation is reused after this call returns. */
  completed(operation: Operation, result: number): void;
}

export class Operation {
  target: OperationTarget | null = null;
  /** An opaque value for the target. */
  waiter: unknown = null;
  startedMs = 0;
  /** The steps of a mutation; 0 for a read. */
  steps = 0;
  kind = 0;
  first = 0;
  second = 0;
  epoch = 0;
  offset = 0;
  length = 0;
  expectedBytes = 0;
  /** The buffer to write from or to read into. */
  bytes: Uint8Array | null = null;
  /** The ranges of a joined write, in place of `bytes`. `length` is their total size. */
  extents: Extents | null = null;
  /** The next operation in the wait queue. */
  next: Operation | null = null;

  get sizeBytes(): number {
    return this.extents === null ? (this.bytes?.byteLength ?? 0) : this.length;
  }
}

export interface RadosConnection {
  /** The Ceph user name, without the `client.` prefix. */
  readonly user: string;
  readonly confFile: string;
  readonly mapsPool: string;
  readonly blocksPool: string;
  readonly namespace: string;
  /**
   * Called when the cluster has blocklisted this client, before any operation reports the error. The client is unusable
   * from then on, and the outcome of its operations in flight is unknown. The callback must end the process.
   */
  readonly onBlocklisted: () => void;
}

export class RadosClient {
  private readonly binding: NativeBinding;
  private readonly cluster: NativeCluster;
  private readonly results = new Int32Array(2 * (SLOTS + MAINTENANCE_SLOTS));
  private readonly slots: (Operation | null)[] = new Array<Operation | null>(SLOTS + MAINTENANCE_SLOTS).fill(null);
  private readonly free: number[] = Array.from({ length: SLOTS }, (_, slot) => slot);
  private readonly freeForMaintenance: number[] = Array.from(
    { length: MAINTENANCE_SLOTS },
    (_, place) => SLOTS + place,
  );
  private readonly waitingCalls: ((slot: number) => void)[] = [];
  private readonly idle: Operation[] = [];
  /** The wait queue, in strict FIFO order. */
  private firstWaiting: Operation | null = null;
  private lastWaiting: Operation | null = null;
  private waiting = 0;
  private bytesInFlight = 0;
  private readonly clock: Clock;
  private readonly log: Log;
  private timer: Timer | null = null;
  private slowReported = false;
  private readonly onBlocklisted: () => void;

  private constructor(clock: Clock, log: Log, onBlocklisted: () => void) {
    this.onBlocklisted = onBlocklisted;
    this.clock = clock;
    this.log = log;
    this.binding = loadBinding();
    this.cluster = this.binding.open(this.results, (count) => this.deliver(count));
  }

  static async connect(connection: RadosConnection, clock: Clock, log: Log): Promise<RadosClient> {
    const client = new RadosClient(clock, log, connection.onBlocklisted);
    const { user, confFile, mapsPool, blocksPool, namespace } = connection;
    const { result, text } = await client.call((cluster, slot, binding) =>
      binding.connect(cluster, slot, user, confFile, mapsPool, blocksPool, namespace),
    );
    if (result < 0) {
      await client.close();
      throw connectError(result, text, user, confFile);
    }
    client.watch();
    return client;
  }

  /** Returns a pooled operation for the caller to fill in and `submit`. */
  take(target: OperationTarget): Operation {
    const operation = this.idle.pop() ?? new Operation();
    operation.target = target;
    return operation;
  }

  submit(operation: Operation): void {
    operation.startedMs = this.clock.nowMs();
    if (this.lastWaiting === null) this.firstWaiting = operation;
    else this.lastWaiting.next = operation;
    this.lastWaiting = operation;
    this.waiting++;
    this.startWaiting();
  }

  private startWaiting(): void {
    for (let next = this.firstWaiting; next !== null; next = this.firstWaiting) {
      const size = next.sizeBytes;
      // An operation larger than the limit runs alone.
      if (this.free.length === 0 || (this.bytesInFlight > 0 && this.bytesInFlight + size > MAX_BYTES)) return;
      this.firstWaiting = next.next;
      if (next.next === null) this.lastWaiting = null;
      next.next = null;
      this.waiting--;
      this.start(this.free.pop() as number, next);
    }
  }

  private start(slot: number, operation: Operation): void {
    this.slots[slot] = operation;
    const { kind, first, second, offset, bytes } = operation;
    this.bytesInFlight += operation.sizeBytes;
    if (operation.steps === 0) {
      assert(bytes !== null, 'a read has a buffer');
      this.binding.read(this.cluster, slot, kind, first, second, offset, bytes);
      return;
    }
    const { steps, epoch, length, expectedBytes } = operation;
    const data = operation.extents ?? bytes;
    this.binding.mutate(this.cluster, slot, kind, first, second, steps, epoch, offset, length, data, expectedBytes);
  }

  private deliver(count: number): void {
    const { results, slots } = this;
    for (let at = 0; at < count; at++) {
      const slot = results[2 * at] as number;
      const result = results[2 * at + 1] as number;
      if (result === BLOCKLISTED) this.onBlocklisted();
      const operation = slots[slot];
      assert(operation != null, 'a completed operation was submitted');
      slots[slot] = null;
      if (slot < SLOTS) this.free.push(slot);
      this.bytesInFlight -= operation.sizeBytes;
      this.ended(operation, result);
      if (slot >= SLOTS) this.maintenanceEnded(slot);
    }
    this.startWaiting();
  }

  private maintenanceEnded(slot: number): void {
    const next = this.waitingCalls.shift();
    if (next) next(slot);
    else this.freeForMaintenance.push(slot);
  }

  private ended(operation: Operation, result: number): void {
    const { target } = operation;
    target?.completed(operation, result);
    operation.target = null;
    operation.waiter = null;
    operation.bytes = null;
    operation.extents = null;
    operation.steps = 0;
    operation.epoch = 0;
    operation.offset = 0;
    operation.length = 0;
    operation.expectedBytes = 0;
    this.idle.push(operation);
  }

  /** Makes a call off the data path. Resolves to the librados result and the call's text output. */
  async call(
    start: (cluster: NativeCluster, slot: number, binding: NativeBinding) => void,
  ): Promise<{ result: number; text: string }> {
    const slot =
      this.freeForMaintenance.pop() ?? (await new Promise<number>((resolve) => this.waitingCalls.push(resolve)));
    return new Promise((resolve) => {
      const operation = this.take({
        completed: (_, result) => resolve({ result, text: this.binding.takeText(this.cluster, slot) }),
      });
      operation.startedMs = this.clock.nowMs();
      this.slots[slot] = operation;
      start(this.cluster, slot, this.binding);
    });
  }

  /** Runs one operation and resolves to its result. `fill` sets the operation's fields. */
  run(fill: (operation: Operation) => void): Promise<number> {
    return new Promise((resolve) => {
      const operation = this.take({ completed: (_, result) => resolve(result) });
      fill(operation);
      this.submit(operation);
    });
  }

  private watch(): void {
    this.timer = this.clock.setTimer(SLOW_CHECK_MS, () => {
      const nowMs = this.clock.nowMs();
      const slow = this.slots.reduce(
        (count, operation) => count + (operation !== null && nowMs - operation.startedMs > SLOW_MS ? 1 : 0),
        0,
      );
      if (slow > 0 && !this.slowReported)
        this.log.warn({ slow, waiting: this.waiting }, 'Ceph has not responded for some time; I/O is waiting');
      if (slow === 0 && this.slowReported) this.log.info({}, 'Ceph is responding again');
      this.slowReported = slow > 0;
      this.watch();
    });
  }

  /** Must be called only after all operations have completed. */
  async close(): Promise<void> {
    this.timer?.cancel();
    await this.call((cluster, slot, binding) => binding.close(cluster, slot));
    this.binding.dispose(this.cluster);
  }
}

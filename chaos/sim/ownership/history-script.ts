/**
 * The harness for scripted ownership histories: three nodes and one volume of eight blocks, initially owned by node a.
 * Time advances only while the script waits, so no background work runs unless the script allows it.
 */

import { ArchipelagoError, silentLog } from '../../../src/base/index.ts';
import type { ClusterAccess } from '../../../src/cluster/cluster-access.ts';
import { SealWorker } from '../../../src/cluster/seal-worker.ts';
import type { OpenMap } from '../../../src/mapper/index.ts';
import { revertVolume } from '../../../src/services/volumes/reverting.ts';
import { type Device, IO_FLUSH, IO_READ, IO_WRITE, IO_ZERO } from '../../../src/volume/device.ts';
import { sealLogs } from '../../../src/volume/ownership/seals.ts';
import { Violation } from '../../checkers/checker.ts';
import { SECTOR_BYTES } from '../../checkers/never-torn-nor-foreign.ts';
import { fakeClusterAccess } from '../local-admin.ts';
import { Stuck } from '../scenario.ts';
import type { Fence } from '../volume/disk.ts';
import { startWorkers } from '../workers.ts';
import { type HistoryBug, watchServed, wrap } from './bugs/bug.ts';
import { BLOCK_BYTES, Cluster, type Node } from './cluster.ts';
import { submit } from './io.ts';
import { Ledger, placeOf, sectorOf, writeIn } from './ledger.ts';

const BLOCKS = 8;
/** Event loop iterations after which all work that is not held has finished. */
const REST_TURNS = 60;
const PATIENCE_MS = 15_000;

export interface HistoryScriptOptions {
  readonly bug: HistoryBug | null;
  readonly fence: Fence;
  readonly merges: boolean;
}

export interface Place {
  readonly block?: number;
  readonly sector?: number;
}

export class HistoryScript {
  readonly cluster: Cluster;
  readonly ledger = new Ledger();
  private readonly devices = new Map<string, Device>();
  private readonly pending = new Map<Promise<void>, string>();
  private readonly writesToHold = new Set<string>();
  private readonly removalsToHold = new Set<string>();
  private readonly isolated = new Set<string>();
  /** Delays the results of a node's seal checks. */
  private readonly sealDelays = new Map<string, Promise<void>>();
  private readonly walks: (() => void)[] = [];

  constructor({ bug, fence, merges }: HistoryScriptOptions) {
    const pause = () => new Promise<void>((resolve) => this.walks.push(resolve));
    this.cluster = new Cluster(['a', 'b', 'c'], {
      fence,
      ...(merges && { mergeRateLimiter: { take: () => Promise.resolve(), pause } }),
      started: (node) => {
        node.store.atOnce = 0;
        node.store.reopens = 0;
        this.ledger.watch(node);
        watchServed(node, ({ map }) => this.watchStore(node, map));
        bug?.plant(node);
      },
    });
  }

  async begin(): Promise<void> {
    this.cluster.registry.onChange((change) => {
      if (change.kind !== 'volume' || change.volume.name !== 'v') return;
      try {
        this.ledger.followed.changed(change.volume.owner?.node ?? null, this.nowMs);
      } catch (error) {
        this.ledger.failure ??= error;
      }
    });
    this.cluster.create('v', BLOCKS);
    await this.own('a');
    for (const name of ['a', 'b']) await this.attach(name);
  }

  node(name: string): Node {
    return this.cluster.node(name);
  }

  get volume() {
    return this.cluster.record('v');
  }

  /** Attaches a guest on a node. From then on, its writes can move the ownership. */
  async attach(name: string): Promise<void> {
    const device = await this.settle(this.node(name).volumes.attach('v'));
    this.devices.set(name, device);
    this.ledger.followed.attached(device, name);
  }

  /** Detaches the guest on a node. It must have no I/O in flight. */
  async leave(name: string): Promise<void> {
    const device = this.device(name);
    this.devices.delete(name);
    this.ledger.followed.left(device);
    await device.close();
  }

  private get nowMs(): number {
    return this.cluster.host.clock.nowMs();
  }

  own(name: string): Promise<unknown> {
    return this.settle(this.node(name).volumes.own(this.volume.id));
  }

  // ---- guests ----

  /** Submits a write that may never be acknowledged. */
  submit(at: string, write: number, place: Place = {}): Promise<void> {
    const sector = sectorNumber(place);
    const operation = this.ledger.begin('write', placeOf(this.volume.id, sector), write);
    this.ledger.followed.wrote(this.device(at), this.nowMs);
    const done = submit(this.device(at), IO_WRITE, sector * SECTOR_BYTES, sectorOf(write, sector)).then(
      () => this.ledger.end(operation),
      (error: unknown) => this.ledger.failed(`write ${write}`, error),
    );
    return this.remember(at, done);
  }

  /** Submits a write and keeps its first store operation in flight. */
  async submitHeld(at: string, write: number, place: Place = {}): Promise<void> {
    this.hold(at, 1);
    void this.submit(at, write, place);
    await this.rest();
  }

  /** Like `submitHeld`, but holds the write to the block object. The mark of its region completes before that. */
  async submitHeldOverwrite(at: string, write: number, place: Place = {}): Promise<void> {
    this.holdWrites(at);
    void this.submit(at, write, place);
    await this.rest();
  }

  /** Writes and waits for the acknowledgement. */
  async write(at: string, write: number, place: Place = {}): Promise<void> {
    await this.settle(this.submit(at, write, place));
  }

  /** Submits a read that may never complete. */
  submitRead(at: string, place: Place = {}): Promise<void> {
    const sector = sectorNumber(place);
    const operation = this.ledger.begin('read', placeOf(this.volume.id, sector));
    const bytes = new Uint8Array(SECTOR_BYTES).fill(0xee);
    const done = submit(this.device(at), IO_READ, sector * SECTOR_BYTES, bytes).then(
      () => this.ledger.end(operation, writeIn(bytes, sector)),
      (error: unknown) => this.ledger.failed(`a read of sector ${sector}`, error),
    );
    return this.remember(at, done);
  }

  async read(at: string, place: Place = {}): Promise<void> {
    await this.settle(this.submitRead(at, place));
  }

  async flush(at: string): Promise<void> {
    await this.settle(
      submit(this.device(at), IO_FLUSH, 0, new Uint8Array(0)).catch((error: unknown) =>
        this.ledger.failed('a flush', error),
      ),
    );
  }

  /** Submits a trim of a block or of its first sectors, which may never be acknowledged. */
  trim(at: string, block: number, sectors = BLOCK_BYTES / SECTOR_BYTES): Promise<void> {
    const first = sectorNumber({ block });
    const operation = this.ledger.begin('write', placeOf(this.volume.id, first), 0);
    this.ledger.followed.wrote(this.device(at), this.nowMs);
    const done = submit(this.device(at), IO_ZERO, first * SECTOR_BYTES, new Uint8Array(sectors * SECTOR_BYTES)).then(
      () => this.ledger.end(operation),
      (error: unknown) => this.ledger.failed(`a trim of block ${block}`, error),
    );
    return this.remember(at, done);
  }

  /** Reads a sector of a snapshot on node c. */
  async readSnapshot(name: string, place: Place = {}): Promise<void> {
    const device = await this.settle(this.node('c').volumes.attach(name));
    const sector = sectorNumber(place);
    const bytes = new Uint8Array(SECTOR_BYTES).fill(0xee);
    await this.settle(
      submit(device, IO_READ, sector * SECTOR_BYTES, bytes).catch((error: unknown) =>
        this.ledger.failed(`a read of snapshot ${name}`, error),
      ),
    );
    this.ledger.snapshots.read(`${name} sector ${sector}`, writeIn(bytes, sector));
    await device.close();
    this.node('c').store.dropCache();
  }

  private device(at: string): Device {
    return this.devices.get(at) as Device;
  }

  private remember(at: string, done: Promise<void>): Promise<void> {
    this.pending.set(done, at);
    // The error surfaces where the promise is awaited, at the latest in `end`.
    done.catch(() => undefined);
    return done;
  }

  // ---- administrators ----

  /** Returns the access of the admin handlers on node c. */
  access(): ClusterAccess {
    const { registry, host, nodes } = this.cluster;
    return fakeClusterAccess({
      node: 'c',
      clock: host.clock,
      registry,
      propose: async (command) => this.cluster.take(command),
      members: () => nodes.map((node) => node.name),
      methods: (name) => {
        if (this.isolated.has(name)) throw new ArchipelagoError('unavailable', `node ${name} is isolated`);
        const { volumes, store } = this.node(name);
        return {
          stats: ({ ids }) => volumes.stats(ids),
          storedBlocks: ({ ids }) => volumes.storedBlocks(ids),
          clients: () => (this.devices.has(name) ? ['unix'] : []),
          release: ({ id }) => volumes.release(id),
          sealLogs: ({ seals }) => sealLogs(store, seals),
          settle: () => this.rest(),
        };
      },
    });
  }

  /** Makes a node the leader, which executes the seal requests from now on. */
  async lead(name: string): Promise<void> {
    const { decided: registry, clock, store } = this.node(name);
    const worker = new SealWorker({ registry, clock, log: silentLog, sealLogs: (seals) => sealLogs(store, seals) });
    startWorkers({ registry, clock }, worker).leaderChanged(true);
    await this.pass(20);
  }

  snapshot(at: string, name: string): Promise<unknown> {
    return this.node(at).volumes.snapshot(this.volume.id, name);
  }

  /**
   * Reverts the volume after all guests have detached. Afterwards the sectors in `content` must hold those writes, and
   * all others zeros.
   */
  async revert(name: string, content: readonly (readonly [Place, number])[]): Promise<void> {
    await this.settle(revertVolume(this.access(), 'v', name));
    this.ledger.reset();
    for (const [place, write] of content) this.ledger.holds(placeOf(this.volume.id, sectorNumber(place)), write);
  }

  handOver(from: string, to: string): Promise<unknown> {
    this.ledger.followed.placed(to);
    return this.node(from).volumes.handOver(this.volume.id, this.node(to));
  }

  // ---- node faults ----

  /**
   * Pauses or isolates a node for longer than its lease. It applies no registry changes, and its in-flight I/O can land
   * at any time.
   */
  pause(name: string): void {
    const node = this.node(name);
    node.behind ??= [];
    Object.assign(node.lease, { deadlineMs: 0 });
  }

  /** Cuts a node off from the majority until its lease has run out. It keeps running, and reaches the store. */
  async isolate(name: string): Promise<void> {
    const node = this.node(name);
    this.isolated.add(name);
    node.behind ??= [];
    Object.assign(node.lease, { deadlineMs: this.nowMs + 1 });
    await this.pass(20);
  }

  /** Delays the results of the node's seal checks until the returned function is called. */
  delaySealChecks(name: string): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.sealDelays.set(name, promise);
    return resolve;
  }

  /** Checks that the node no longer acknowledges I/O, and detaches its guest. */
  async expectStopped(name: string): Promise<void> {
    let isServed = false;
    void isDone(submit(this.device(name), IO_READ, 0, new Uint8Array(SECTOR_BYTES))).then((done) => {
      isServed = done;
    });
    await this.rest();
    await this.pass(2000);
    if (isServed) throw new Violation('one-owner', `node ${name} served a read after its ownership was ended`);
    await this.leave(name);
  }

  /** Applies the registry changes that the node has missed. It has no lease until it is revived. */
  resume(name: string): void {
    const node = this.node(name);
    const behind = node.behind ?? [];
    node.behind = null;
    this.isolated.delete(name);
    for (const see of behind) see();
  }

  /** Expires the node, as the leader does after the lease has run out. */
  expire(name: string): void {
    const { livenessEpoch } = this.node(name);
    this.cluster.apply({ type: 'expireNode', node: name, livenessEpoch, term: 1 });
  }

  /** Gives the node a new liveness epoch and a lease for it. */
  revive(name: string): void {
    const node = this.node(name);
    const { livenessEpoch } = node;
    node.begin(this.cluster.apply({ type: 'reviveNode', node: name, livenessEpoch }).livenessEpoch);
  }

  /** Expires the owner's lease and makes another node the owner. */
  async takeover(from: string, to: string): Promise<void> {
    this.pause(from);
    this.expire(from);
    await this.own(to);
  }

  /** Keeps the node's next store operations in flight. */
  hold(name: string, count = Number.POSITIVE_INFINITY): void {
    this.node(name).store.holding = count;
  }

  /** Keeps the node's next write or zeroing of a block object in flight. Earlier operations complete normally. */
  holdWrites(name: string): void {
    this.writesToHold.add(name);
  }

  /** Keeps the node's next removal of a block object in flight. */
  holdRemoval(name: string): void {
    this.removalsToHold.add(name);
  }

  private watchStore(node: Node, map: OpenMap): void {
    wrap(map.store, 'isUnsealed', (isUnsealed) => () => {
      const delay = this.sealDelays.get(node.name);
      return delay === undefined ? isUnsealed() : isUnsealed().finally(() => delay);
    });
    wrap(map.store, 'object', (object) => (generation, index) => {
      const made = object(generation, index);
      wrap(made, 'write', (write) => (offset, data, waiter) => {
        if (this.writesToHold.delete(node.name)) node.store.holding = 1;
        return write(offset, data, waiter);
      });
      wrap(made, 'zero', (zero) => (offset, length, waiter) => {
        if (this.writesToHold.delete(node.name)) node.store.holding = 1;
        return zero(offset, length, waiter);
      });
      wrap(made, 'remove', (remove) => (waiter) => {
        if (this.removalsToHold.delete(node.name)) node.store.holding = 1;
        return remove(waiter);
      });
      return made;
    });
  }

  /** Lets each waiting merge scan its map once. */
  async walkMerges(): Promise<void> {
    for (const walk of this.walks.splice(0)) walk();
    await this.rest();
  }

  /** Kills the node's processes and their guests. */
  kill(name: string): void {
    this.cluster.kill(name);
    for (const [done, at] of this.pending) if (at === name) this.pending.delete(done);
    this.devices.delete(name);
    this.cluster.voidOwnerships(name);
  }

  /** Completes the node's held operations and waits until the cluster is idle. */
  async land(name: string): Promise<void> {
    this.node(name).store.land();
    await this.rest();
  }

  /** Advances time. */
  pass(ms: number): Promise<void> {
    return this.cluster.turns(20, ms);
  }

  /** Expects `work` to be rejected. */
  async refused(work: Promise<unknown>): Promise<void> {
    if (await isDone(work)) throw new Error('the operation succeeded, but must be rejected');
  }

  /** Allows `work` to succeed or be rejected at any time. Any other failure surfaces in `end`. */
  attempt(at: string, work: Promise<unknown>): void {
    // Either outcome is acceptable.
    void this.remember(
      at,
      isDone(work).then(() => undefined),
    );
  }

  async rest(): Promise<void> {
    await this.cluster.turns(REST_TURNS);
  }

  /** Waits for `work`, first with the clock stopped and then while time advances. */
  async settle<Result>(work: Promise<Result>): Promise<Result> {
    let ended = false;
    const end = () => {
      ended = true;
    };
    work.then(end, end);
    for (let turns = 0; !ended && turns < REST_TURNS * 4; turns++) await this.cluster.turns(1);
    const { clock } = this.cluster.host;
    const deadlineMs = clock.nowMs() + PATIENCE_MS;
    while (!ended) {
      if (clock.nowMs() > deadlineMs) {
        // A node that retries after an internal error stalls too, but that is a crash and no finding of the liveness
        // check.
        const [internal] = this.cluster.internalErrors;
        throw internal === undefined
          ? new Stuck(`an operation did not finish within ${PATIENCE_MS} ms`)
          : new Error(internal);
      }
      await this.cluster.turns(5, 20);
    }
    return work;
  }

  /** Ends all faults, waits for the in-flight I/O, and runs the checkers. */
  async end(): Promise<void> {
    for (const node of this.cluster.nodes) {
      if (!node.alive) continue;
      this.resume(node.name);
      if (this.cluster.registry.node(node.name)?.alive === false) this.revive(node.name);
      else node.lease.extend(Number.POSITIVE_INFINITY);
      node.store.land();
      node.heldProposals = null;
    }
    await this.settle(Promise.all(this.pending.keys()));
    for (const name of this.devices.keys())
      for (let block = 0; block < BLOCKS; block++) await this.read(name, { block });
    this.ledger.check();
  }
}

/** Resolves to false if `work` fails with an `ArchipelagoError`. Rethrows other errors. */
function isDone(work: Promise<unknown>): Promise<boolean> {
  return work.then(
    () => true,
    (error: unknown) => {
      if (error instanceof ArchipelagoError) return false;
      throw error;
    },
  );
}

function sectorNumber({ block = 0, sector = 0 }: Place): number {
  return (block * BLOCK_BYTES) / SECTOR_BYTES + sector;
}

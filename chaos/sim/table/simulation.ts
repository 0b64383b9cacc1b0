/**
 * One run of the object store over a simulated disk. Gateways upload, overwrite, copy, read and delete objects while
 * index owners crash, pause and lose power, and GC runs. The seed determines the history.
 */
import { type ArchipelagoError, Prng, silentLog, type VolumeId } from '../../../src/base/index.ts';
import { storeCall } from '../../../src/blocker/index.ts';
import { ClosedLogs } from '../../../src/mapper/index.ts';
import { type DiskQuery, type IndexCaller, RECEIPTS_LEVEL } from '../../../src/objects/calls.ts';
import type { ObjectRecord } from '../../../src/objects/core/records.ts';
import { BlockIdAllocator, type BlockIdRange } from '../../../src/objects/data/block-ids.ts';
import { GatewayGenerations } from '../../../src/objects/data/gateway-generations.ts';
import { snapshotTag } from '../../../src/objects/object-codec.ts';
import { isHidden } from '../../../src/registry/index.ts';
import { checkOneWinner } from '../../checkers/exactly-once.ts';
import { checkBlock, checkCount, checkObject } from '../../checkers/files-are-whole.ts';
import { checkFound } from '../../checkers/no-live-object-freed.ts';
import { ManualClock } from '../manual-clock.ts';
import { Stuck } from '../scenario.ts';
import { nextTurn } from '../turns.ts';
import { expectNothingDead, SimCollector } from '../volume/collector.ts';
import { SimRegistry } from '../volume/registry.ts';
import type { SteppedStore, StorageBackend } from '../volume/setting.ts';
import { simulatedBackend } from '../volume/store.ts';
import type { Hooks } from './bugs.ts';
import { blocksOf, SimClones } from './disks.ts';
import { makeSnapshot } from './first-snapshot.ts';
import { OwnerProcess } from './owner-process.ts';
import { SimRequests, UNKNOWN } from './requests.ts';

const ACCOUNT = 'a';
const CONTAINERS = ['c', 'd'];
const NAMES = ['x', 'y', 'z'];
const NODES = ['n1', 'n2'];
const GATEWAYS = 2;
const MOST_BLOCKS = 3;
/** The content tag of the initial snapshot. */
const FIRST = 'first';
const STEP_MS = 500;
const MOST_STEPS = 10_000;
/** Longer than the retention of tombstones, and of the generations of unresponsive gateways. */
const LONG_MS = 3 * 3_600_000;

export interface TableSimulationOptions {
  readonly seed: number;
  /** The feature level. */
  readonly level: number;
  readonly steps: number;
  readonly deaths: number;
  readonly faults: boolean;
  readonly hooks?: Hooks;
}

interface File {
  readonly container: string;
  readonly name: string;
  /** The current upload, according to the last response. */
  upload: string | null;
  isBusy: boolean;
}

/** A process that writes blocks and commits them. */
interface Gateway {
  readonly store: SteppedStore;
  readonly clock: ManualClock;
  readonly stock: BlockIdAllocator;
  /** True while the gateway is paused, which can last arbitrarily long. */
  isPaused: boolean;
}

export class TableSimulation {
  readonly counts = {
    deaths: 0,
    powerFailures: 0,
    pauses: 0,
    uploads: 0,
    refused: 0,
    copies: 0,
    removals: 0,
    reads: 0,
    collected: 0,
    disks: 0,
    lateDisks: 0,
    digs: 0,
    snapshots: 0,
    races: 0,
  };
  readonly requests: SimRequests;
  private readonly ask: IndexCaller;
  private readonly options: TableSimulationOptions;
  private readonly prng: Prng;
  private readonly ground: StorageBackend;
  private readonly registry = new SimRegistry();
  private processes: OwnerProcess[] = [];
  private stale: OwnerProcess[] = [];
  private gateways: Gateway[] = [];
  private collectors: SimCollector[] = [];
  private readonly closedLogs = new ClosedLogs();
  private readonly files: File[] = CONTAINERS.flatMap((container) =>
    NAMES.map((name) => ({ container, name, upload: null, isBusy: false })),
  );
  private readonly disks: SimClones;
  /** The initial snapshot, or null after its removal. */
  private snapshot: VolumeId | null = null;
  private readonly waiting: (() => void)[] = [];
  private uploads = 0;
  /** The stores of running downloads. */
  private readonly readers = new Set<SteppedStore>();
  private failure: unknown = null;
  private isCalm = false;
  private isPurging = false;
  /** True while an operation waits for a long jump in time. */
  private isHurried = false;
  /**
   * The number of objects being deleted while they are cloned. Owners rarely crash meanwhile, because a new owner
   * restarts the ages of tombstones and maps.
   */
  private losing = 0;

  constructor(options: TableSimulationOptions) {
    this.options = options;
    this.prng = new Prng(options.seed);
    const guard = (work: Promise<void>) => this.guard(work);
    this.requests = new SimRequests({
      level: options.level,
      prng: this.prng,
      deliver: this.deliver,
      turn: () => this.turn(),
      guard,
    });
    this.ask = this.requests.ask;
    this.disks = new SimClones(this.registry, options.hooks?.clone);
    this.ground = simulatedBackend(this.prng.chance(0.5) ? 'guard' : 'copy');
    this.processes = NODES.map((node) => this.start(node));
    this.registry.apply({ type: 'raiseLevel', level: options.level });
    this.registry.apply({ type: 'createTable', createdAt: new Date(0).toISOString() });
    this.gateways = Array.from({ length: GATEWAYS }, () => this.startGateway());
  }

  get events(): number {
    return this.ground.operations;
  }

  async run(): Promise<void> {
    await this.until(
      Promise.all(
        CONTAINERS.map((container) =>
          this.ask('changeContainer', { account: ACCOUNT, container, headers: {}, mayCreate: true }),
        ),
      ),
    );
    this.isCalm = true;
    const store = this.ground.open(this.prng.next32());
    this.readers.add(store);
    const blocks = Array.from({ length: MOST_BLOCKS }, (_, place) => contentOf(FIRST, place));
    this.snapshot = await this.until(makeSnapshot(this.registry, store, blocks));
    this.readers.delete(store);
    this.isCalm = false;
    for (let step = 0; step < this.options.steps; step++) await this.step();
    this.isCalm = true;
    this.changeFaultRates();
    for (const gateway of this.gateways) gateway.isPaused = false;
    await this.until(this.whenIdle());
    for (const file of this.files) await this.until(this.read(file));
    for (let disk = this.disks.take(() => 0); disk !== null; disk = this.disks.take(() => 0))
      await this.until(this.readDisk(disk));
    await this.until(this.checkCounts());
    this.counts.disks = this.disks.made;
    this.counts.lateDisks = this.disks.tooLate;
    await this.collectAll();
  }

  // ---- time ----

  private async step(): Promise<void> {
    const { prng, options } = this;
    if (!this.isCalm) {
      if (prng.chance(0.4)) this.guard(this.act());
      if (prng.chance(options.deaths / (this.losing > 0 ? 10 : 1))) this.replace(prng.below(NODES.length));
      if (prng.chance(0.01)) this.pick(this.gateways).isPaused = true;
      if (prng.chance(0.05)) this.pick(this.gateways).isPaused = false;
      if (prng.chance(0.004)) this.gateways[prng.below(GATEWAYS)] = this.startGateway();
      if (prng.chance(0.02)) this.changeFaultRates();
      if (this.collectors.length < 2 && prng.chance(0.05)) this.collect();
      if (this.readers.size === 0 && !this.isPurging && prng.chance(0.01)) this.guard(this.giveUpGraves());
    }
    for (const { store } of this.processes) for (let i = prng.below(8); i > 0; i--) store.step();
    for (const store of this.readers) store.step();
    for (const { store } of this.stale) if (prng.chance(0.1)) store.step();
    for (const { store, isPaused } of this.gateways)
      if (!isPaused) for (let i = prng.below(4); i > 0; i--) store.step();
    for (const { store } of this.collectors) for (let i = prng.below(20); i > 0; i--) store.step();
    for (const process of this.processes) if (prng.chance(0.3)) process.hear();
    // Time occasionally jumps, but not during a download, which is guaranteed only for two hours.
    const isLong = this.readers.size === 0 && !this.isPurging && (this.isHurried || prng.chance(0.01));
    if (isLong) this.isHurried = false;
    // A purge for free space must happen before the generations of maps close by themselves.
    this.advance(isLong ? LONG_MS : STEP_MS * prng.below(this.isPurging ? 2 : 20));
    for (const wake of this.waiting.splice(0)) wake();
    this.endCollectors();
    await nextTurn();
    if (this.failure) throw this.failure;
  }

  private advance(ms: number): void {
    for (const { clock } of [...this.processes, ...this.stale, this.requests]) clock.advance(ms);
    for (const { clock, isPaused } of this.gateways) if (!isPaused) clock.advance(ms);
  }

  private turn(): Promise<void> {
    return new Promise((resolve) => this.waiting.push(resolve));
  }

  private async until<Value>(work: Promise<Value>): Promise<Value> {
    let isOver = false;
    const over = work.finally(() => {
      isOver = true;
    });
    // The error is thrown at the end.
    over.catch(() => undefined);
    for (let steps = 0; !isOver; steps++) {
      if (steps > MOST_STEPS) throw new Stuck('an operation did not finish');
      await this.step();
    }
    return over;
  }

  private guard(work: Promise<void>): void {
    work.catch((error: unknown) => {
      this.failure ??= error;
    });
  }

  private pick<Value>(values: readonly Value[]): Value {
    return values[this.prng.below(values.length)] as Value;
  }

  // ---- processes ----

  private start(node: string): OwnerProcess {
    const process = new OwnerProcess(node, this.ground, this.registry, this.prng.next32());
    this.options.hooks?.owner?.(process.owner);
    return process;
  }

  private startGateway(): Gateway {
    const clock = new ManualClock();
    const stock = new BlockIdAllocator(new GatewayGenerations(this.ask, clock, silentLog), clock);
    return { store: this.ground.open(this.prng.next32()), clock, stock, isPaused: false };
  }

  /** Crashes a process, fails the power of all, or pauses a process beyond its lease. */
  private replace(place: number): void {
    const { prng, stale } = this;
    const process = this.processes[place] as OwnerProcess;
    if (stale.length < 2 && prng.chance(0.4)) {
      this.counts.pauses++;
      process.expire();
      stale.push(process);
      this.processes[place] = this.start(process.node);
      return;
    }
    if (prng.chance(0.5)) {
      this.counts.deaths++;
      process.die();
      this.processes[place] = this.start(process.node);
      return;
    }
    this.counts.powerFailures++;
    for (const each of [...this.processes, ...stale]) each.die();
    for (const { store } of [...this.collectors, ...this.gateways]) store.die();
    this.stale = [];
    this.collectors = [];
    this.ground.losePower(prng);
    this.processes = NODES.map((node) => this.start(node));
    this.gateways = this.gateways.map(() => this.startGateway());
  }

  private changeFaultRates(): void {
    for (const { store } of this.processes) {
      store.atOnce = this.pick([0, 0.3, 0.9]);
      const isFaulty = this.options.faults && !this.isCalm;
      store.faults.noSpace = isFaulty ? this.pick([0, 0, 0.1]) : 0;
      store.faults.ioError = isFaulty ? this.pick([0, 0, 0.02]) : 0;
      store.faults.syncError = isFaulty ? this.pick([0, 0, 0.05]) : 0;
    }
  }

  // ---- clients ----

  private readonly deliver = ((name, request) => {
    const owner = this.registry.records().find(({ kind }) => kind === 'table')?.owner;
    return (this.processes.find(({ node }) => node === owner?.node) ?? this.pick(this.processes)).answer(name, request);
  }) as IndexCaller;

  private async act(): Promise<void> {
    if (this.prng.chance(0.1)) return this.readOrRemoveDisk();
    const file = this.pick(this.files);
    const draw = this.prng.below(12);
    if (file.isBusy || (this.isPurging && draw < 3)) return;
    file.isBusy = true;
    if (draw === 10) return this.makeDisk(file);
    if (draw < 3) return this.read(file);
    if (draw === 11) await this.copySnapshot(file);
    else if (draw < 6) await this.upload(file);
    else if (draw < 8) await this.copy(file);
    else if (draw === 9 && this.options.level >= RECEIPTS_LEVEL) await this.race(file);
    else await this.remove(file);
    file.isBusy = false;
  }

  private async upload(file: File): Promise<void> {
    const gateway = this.pick(this.gateways);
    const [count, upload] = [1 + this.prng.below(MOST_BLOCKS), this.nextUpload()];
    const names = await gateway.stock.take(this.prng.chance(0.5) ? null : count);
    if (!(await this.write(gateway, names, upload, count))) return;
    const { generation, first } = names;
    const data = {
      size: count,
      blockBytes: 1,
      blocks: [{ generation, first, count }],
      etag: upload,
      contentType: '',
      headers: {},
      deleteAt: null,
    };
    const answer = await this.ask('commit', {
      account: ACCOUNT,
      container: file.container,
      name: file.name,
      upload,
      generation,
      conditions: {},
      ...data,
    });
    const isRefused = 'refused' in answer;
    names.end(isRefused);
    if (isRefused) this.counts.refused++;
    else {
      this.counts.uploads++;
      file.upload = upload;
    }
  }

  /** Returns false if the gateway has died. */
  private async write(
    gateway: Gateway,
    { generation, first }: BlockIdRange,
    upload: string,
    count: number,
  ): Promise<boolean> {
    for (let place = 0; place < count; place++) {
      const written = gateway.store.writeBlock(generation, first + place, contentOf(upload, place));
      if (!(await this.whileAlive(gateway, written))) return false;
      while (gateway.isPaused && this.gateways.includes(gateway)) await this.turn();
    }
    return this.gateways.includes(gateway);
  }

  /** Returns a new upload id, which also serves as the ETag. */
  private nextUpload(): string {
    return (++this.uploads).toString(16).padStart(32, '0');
  }

  private async whileAlive(gateway: Gateway, work: Promise<void>): Promise<boolean> {
    let isOver = false;
    const over = work.then(() => {
      isOver = true;
    });
    while (!isOver && this.gateways.includes(gateway)) await Promise.race([over, this.turn()]);
    return isOver;
  }

  private async copy(file: File): Promise<void> {
    const source = this.pick(this.files);
    // Each copy of a snapshot has its own hidden snapshot.
    if (source.isBusy || source === file || isOfSnapshot(source.upload)) return;
    source.isBusy = true;
    const names = await this.pick(this.gateways).stock.take(0);
    const from = { account: ACCOUNT, container: source.container, name: source.name };
    const copied = { headers: {}, deleteAt: null, from, fromConditions: {}, contentType: null, isFresh: false };
    const place = { account: ACCOUNT, container: file.container, name: file.name };
    const answer = await this.ask('copy', {
      ...place,
      upload: this.nextUpload(),
      generation: names.generation,
      conditions: {},
      ...copied,
    });
    const isRefused = 'refused' in answer;
    names.end(isRefused && answer.refused === 'closed');
    if (!isRefused) {
      this.counts.copies++;
      checkObject(`the copy of ${source.name}`, source.upload, answer.etag);
      file.upload = answer.etag;
    }
    source.isBusy = false;
  }

  /** Copies the initial snapshot or, after its removal, the snapshot of another object. */
  private async copySnapshot(file: File): Promise<void> {
    const { prng } = this;
    const source = this.files.find((each) => each !== file && !each.isBusy && isOfSnapshot(each.upload));
    const kept = source?.upload?.slice(snapshotTag(0 as VolumeId).length - 1);
    const snapshotId = this.snapshot ?? (kept === undefined ? null : (Number(kept) as VolumeId));
    if (snapshotId === null) return;
    if (source !== undefined) source.isBusy = true;
    const names = await this.pick(this.gateways).stock.take(0);
    const place = { account: ACCOUNT, container: file.container, name: file.name };
    const copy = {
      upload: this.nextUpload(),
      generation: names.generation,
      conditions: {},
      headers: {},
      deleteAt: null,
      contentType: '',
    };
    const answer = await this.ask('copySnapshot', { ...place, ...copy, snapshotId });
    const isRefused = 'refused' in answer;
    names.end(isRefused);
    if (!isRefused) {
      this.counts.snapshots++;
      file.upload = answer.etag;
    }
    if (source !== undefined) source.isBusy = false;
    if (this.snapshot !== null && prng.chance(0.3)) {
      this.registry.remove(this.snapshot);
      this.snapshot = null;
    }
  }

  private async remove(file: File): Promise<void> {
    const place = { account: ACCOUNT, container: file.container, name: file.name };
    const { object } = await this.ask('look', place);
    if (object !== null) await this.ask('remove', { ...place, upload: object.upload, conditions: {} });
    this.counts.removals++;
    file.upload = null;
  }

  /**
   * Two clients have seen the same object. One replaces it with an empty one and the other deletes it, both with
   * `If-Match`.
   */
  private async race(file: File): Promise<void> {
    const place = { account: ACCOUNT, container: file.container, name: file.name };
    const { object } = await this.ask('look', place);
    if (object === null) return;
    const [upload, conditions] = [this.nextUpload(), { match: [object.etag] }];
    const names = await this.pick(this.gateways).stock.take(0);
    const empty = { size: 0, blockBytes: 1, blocks: [], etag: upload, contentType: '', headers: {}, deleteAt: null };
    const [put, removal] = await Promise.all([
      this.requests.attempt('commit', { ...place, upload, generation: names.generation, conditions, ...empty }),
      this.requests.attempt('remove', { ...place, upload: object.upload, conditions }),
    ]);
    const isStored = put !== UNKNOWN && !('refused' in put);
    names.end(!isStored);
    if (put === UNKNOWN || removal === UNKNOWN) file.upload = (await this.ask('look', place)).object?.etag ?? null;
    else {
      checkOneWinner(`${file.container}/${file.name}`, [isStored, removal === null]);
      file.upload = isStored ? upload : null;
      this.counts.races++;
    }
  }

  /** Clones an object. After the map is built, the object may be overwritten and much time may pass. */
  private async makeDisk(file: File): Promise<void> {
    const place = { account: ACCOUNT, container: file.container, name: file.name };
    const { object } = await this.ask('look', place);
    const isLaidOut = object !== null && (await this.layOut(object, { ...place, reading: 'raw' }));
    const map = isLaidOut ? await this.ask('mapDisk', { ...place, reading: 'raw' }) : null;
    const isGone = this.prng.chance(0.4) && this.readers.size === 0 && !this.isPurging;
    if (isGone) {
      this.losing++;
      await this.loseFile(file);
      this.losing--;
    }
    file.isBusy = false;
    if (map === null || object === null) return;
    for (let turns = this.prng.below(isGone ? 2 : 20); turns > 0; turns--) await this.turn();
    this.disks.make(object.etag, map);
  }

  /** Deletes an object and lets GC reclaim it, after its tombstone has expired or was purged for free space. */
  private async loseFile(file: File): Promise<void> {
    this.isPurging = this.prng.chance(0.5);
    await this.remove(file);
    await (this.isPurging ? this.giveUpGraves() : this.outliveTombstones());
    if (this.collectors.length >= 2) return;
    const collector = this.collect();
    while (collector.outcome === null && this.collectors.includes(collector)) await this.turn();
  }

  /** Jumps in time twice: first the tombstone expires, then the journal that refers to it is checkpointed. */
  private async outliveTombstones(): Promise<void> {
    for (let times = 2; times > 0; times--) {
      this.isHurried = true;
      while (this.isHurried) await this.turn();
      for (let turns = 20; turns > 0; turns--) await this.turn();
    }
  }

  /**
   * Lays an object out as a disk, and rewrites it if it shares a generation with others. Returns false if the gateway
   * died.
   */
  private async layOut({ upload, etag, blocks, size, snapshot }: ObjectRecord, query: DiskQuery): Promise<boolean> {
    if (snapshot !== null) return true;
    if ((blocks[0]?.first ?? 0) === 0) {
      await this.ask('layOut', { ...query, upload, disk: null });
      return true;
    }
    const gateway = this.pick(this.gateways);
    const names = await gateway.stock.take(null);
    if (!(await this.write(gateway, names, etag, size))) return false;
    const { generation, first } = names;
    const disk = { size, blockBytes: 1, blocks: [{ generation, first, count: size }], generation };
    await this.ask('layOut', { ...query, upload, disk });
    names.end(false);
    return true;
  }

  private async readOrRemoveDisk(): Promise<void> {
    const disk = this.disks.take((limit) => this.prng.below(Math.max(1, limit)));
    if (disk === null) return;
    if (this.prng.chance(0.3)) return this.disks.remove(disk);
    await this.readDisk(disk);
    this.disks.giveBack(disk);
  }

  private async readDisk(disk: NonNullable<ReturnType<SimClones['take']>>): Promise<void> {
    const store = this.ground.open(this.prng.next32());
    this.readers.add(store);
    await this.readBlocks({ etag: disk.upload, blocks: await blocksOf(disk, store) }, store);
    this.readers.delete(store);
  }

  /** Downloads an object, which may be overwritten after the lookup. */
  private async read(file: File): Promise<void> {
    const store = this.ground.open(this.prng.next32());
    this.readers.add(store);
    const { object } = await this.ask('look', { account: ACCOUNT, container: file.container, name: file.name });
    checkObject(`${file.container}/${file.name}`, file.upload, object?.etag ?? null);
    file.isBusy = false;
    if (object !== null)
      await this.readBlocks(
        object.snapshot === null ? object : { ...object, blocks: await blocksOf(object.snapshot, store) },
        store,
      );
    this.readers.delete(store);
    this.counts.reads++;
  }

  private async readBlocks(
    { etag: sum, blocks }: Pick<ObjectRecord, 'etag' | 'blocks'>,
    store: SteppedStore,
  ): Promise<void> {
    const etag = isOfSnapshot(sum) ? FIRST : sum;
    const isSlow = this.prng.chance(0.2);
    let place = 0;
    for (const { generation, first, count } of blocks) {
      for (let index = first; index < first + count; index++, place++) {
        if (!this.isCalm) for (let turns = this.prng.below(isSlow ? 200 : 20); turns > 0; turns--) await this.turn();
        const expected = contentOf(etag, place);
        const found = new Uint8Array(expected.byteLength);
        const object = store.immutableObject(generation, index);
        try {
          await storeCall((waiter) => object.read(0, found, waiter));
        } catch (error) {
          checkFound(error as ArchipelagoError);
          throw error;
        } finally {
          object.release();
        }
        checkBlock(etag, place, textOf(expected), textOf(found));
      }
    }
  }

  private async whenIdle(): Promise<void> {
    while (this.files.some(({ isBusy }) => isBusy) || this.readers.size > 0 || this.isPurging || this.requests.late > 0)
      await this.turn();
  }

  private async checkCounts(): Promise<void> {
    for (const container of CONTAINERS) {
      const { container: found } = await this.ask('look', { account: ACCOUNT, container, name: null });
      const present = this.files.filter((file) => file.container === container && file.upload !== null);
      checkCount(`container ${container}`, present.length, found?.objects ?? -1);
    }
  }

  // ---- garbage collection ----

  private collect(): SimCollector {
    const collector = new SimCollector(
      this.ground,
      this.registry,
      this.prng.next32(),
      this.closedLogs,
      this.options.hooks?.collection,
    );
    this.collectors.push(collector);
    return collector;
  }

  private endCollectors(): void {
    for (const { outcome, freed } of this.collectors) {
      if (outcome === null) continue;
      // Another collector has overtaken this one.
      if (outcome.error && (outcome.error as ArchipelagoError).code !== 'unavailable') throw outcome.error;
      this.counts.collected += freed;
    }
    this.collectors = this.collectors.filter(({ outcome }) => outcome === null);
  }

  /** Purges tombstones, as on a full disk. No download may run, because the purge would break it. */
  private async giveUpGraves(): Promise<void> {
    this.isPurging = true;
    await this.ask('giveUpGraves', {});
    this.isPurging = false;
    this.counts.digs++;
  }

  /** Checks that the store finally holds exactly the data that the index refers to. */
  private async collectAll(): Promise<void> {
    // A new ownership finishes the cleanup of the previous one.
    await this.until(Promise.all(this.processes.map(({ owner }) => owner.release())));
    await this.until(this.ask('look', { account: ACCOUNT, container: null, name: null }));
    for (let round = 0; round < 4; round++) {
      this.advance(LONG_MS);
      for (let turns = 0; turns < 200; turns++) await this.step();
    }
    const kept = this.registry.records().filter(({ kind, name }) => kind === 'snapshot' && isHidden(name));
    checkCount(
      "the registry's list of hidden snapshots",
      this.files.filter(({ upload }) => isOfSnapshot(upload)).length,
      kept.length,
    );
    for (const gateway of this.gateways) gateway.isPaused = true;
    await this.until(Promise.all(this.processes.map(({ owner }) => owner.release())));
    for (let cycle = 0; cycle < 2; cycle++) {
      this.collect();
      while (this.collectors.length > 0) await this.step();
    }
    const store = this.ground.open(this.prng.next32());
    this.readers.add(store);
    await this.until(expectNothingDead(store, this.registry));
  }
}

function isOfSnapshot(etag: string | null): boolean {
  return etag?.startsWith('snapshot') === true;
}

function contentOf(upload: string, place: number): Uint8Array {
  return new TextEncoder().encode(`${upload}/${place}`.padEnd(512));
}

function textOf(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes).trim();
}

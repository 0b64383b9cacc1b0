/**
 * One run of volumes over a simulated disk, without a network: random I/O, flushes, checkpoints, snapshots, clones,
 * handovers, faults, crashes, power failures and GC. Each read is compared with the reference model. The seed
 * determines the history.
 */

import { ArchipelagoError, type Epoch, Prng, silentLog } from '../../../src/base/index.ts';
import type { Takeover } from '../../../src/blocker/store.ts';
import { ClosedLogs, OpenMap, PageCache, PagedTree } from '../../../src/mapper/index.ts';
import type { VolumeRecord } from '../../../src/registry/index.ts';
import { openTaken } from '../../../src/volume/ownership/owned-log.ts';
import { COOLING_INTERVAL_MS } from '../../../src/volume/serving/hot-set.ts';
import type { MergePolicy } from '../../../src/volume/serving/merge.ts';
import { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { SECTOR_BYTES, sectorId } from '../../checkers/never-torn-nor-foreign.ts';
import { checkFound } from '../../checkers/no-live-object-freed.ts';
import { checkSnapshotSector } from '../../checkers/snapshots-never-change.ts';
import { AgingWatch, withSomeSources } from '../aging.ts';
import { LogBudgets } from '../logging.ts';
import { Stuck } from '../scenario.ts';
import { nextTurn } from '../turns.ts';
import { AgedGuests } from './aged-guests.ts';
import { expectNothingDead, SimCollector } from './collector.ts';
import { DEFAULT_GEOMETRY, type Geometry } from './geometry.ts';
import { checkRandomExtents, randomIo, readBlock } from './guests.ts';
import { cloneOne, fold, handOver, release, remove, snapshot } from './maintenance.ts';
import { addOldVolume } from './old-image.ts';
import { addPlacedVolume } from './placed-image.ts';
import { ReferenceDisk } from './reference-disk.ts';
import { SimRegistry } from './registry.ts';
import {
  type CutShort,
  Disk,
  MAX_STALE,
  Process,
  type SimulationOptions,
  type Snapshot,
  STEP_MS,
  type SteppedStore,
  type StorageBackend,
} from './setting.ts';
import { encryptedBackend, simulatedBackend } from './store.ts';
import { watchWriteHomes } from './write-homes.ts';

const MAX_ABORTED_TAKEOVER_STEPS = 200;
const MAX_MERGE_TURNS = 150;

/** A gap inside a segment, or at its end. */
const JOURNAL_GAP =
  /(does not parse, but a later frame does|continues from, although the host has not rebooted since)$/;

export class VolumeSimulation {
  readonly disk: StorageBackend;
  process: Process;
  ios = 0;
  deaths = 0;
  powerFailures = 0;
  failovers = 0;
  snapshotsTaken = 0;
  truncations = 0;
  extentsFound = 0;
  handovers = 0;
  acknowledgedWrites = 0;
  /** Crashes and power failures, by the operation that they interrupted. */
  readonly crashes: Record<CutShort, number> = {
    write: 0,
    flush: 0,
    snapshot: 0,
    clone: 0,
    remove: 0,
    fold: 0,
    merge: 0,
    handOver: 0,
    collect: 0,
  };
  readonly inFlightOperations = new Map<CutShort, number>();
  readonly prng: Prng;
  readonly options: SimulationOptions;
  readonly geometry: Geometry;
  readonly agingWatch = new AgingWatch();
  readonly logBudgets: LogBudgets | undefined;
  private readonly agedGuests: AgedGuests | null;
  /** Owners that were paused while their volumes were taken over. */
  private stale: Process[] = [];
  private cache: PageCache;
  volumes: Disk[] = [];
  snapshots: Snapshot[] = [];
  readonly registry = new SimRegistry();
  private collectors: SimCollector[] = [];
  private readonly closedLogs = new ClosedLogs();
  /** Objects and pages that collectors have removed. */
  collected = 0;
  /** GC cycles that ended because another one had used a newer header. */
  overtaken = 0;
  nextWrite = 1;
  life = 0;
  failure: unknown = null;
  /** The page cache has dropped data whose write-back failed. */
  private hasDroppedPages = false;
  private abortedTakeovers = 0;
  private readonly everServed: ServedVolume[] = [];
  /** Merge steps that wait to be scheduled. */
  private mergeWaits: (() => void)[] = [];
  /** No decision of a policy may endanger data, so this one picks at random: few blocks, so that merges end. */
  private readonly mergePolicy: MergePolicy = {
    rateLimiter: { take: () => this.mergeTurn(), pause: () => this.mergeTurn() },
    select: async (candidates) =>
      candidates
        .filter(() => this.prng.chance((this.options.aging?.merges ?? 1.5) / candidates.length))
        .map((candidate) => withSomeSources(candidate, this.prng)),
    forgetUser: () => false,
    hasSpaceFor: async () => true,
    releaseBases: async () => undefined,
  };

  constructor(options: SimulationOptions) {
    this.options = options;
    this.geometry = options.geometry ?? DEFAULT_GEOMETRY;
    this.cache = pagesOfProcess(options);
    this.agedGuests = options.aging ? new AgedGuests(this, options.aging.ordinaryIos) : null;
    this.prng = new Prng(options.seed);
    const fence = this.prng.chance(0.5) ? 'guard' : 'copy';
    const ground = options.ground ?? simulatedBackend(fence, options.logging !== undefined);
    this.logBudgets = options.logging && new LogBudgets(options.logging);
    this.disk = options.isEncrypted ? encryptedBackend(ground) : ground;
    this.process = new Process(this.disk.open(this.prng.next32()));
  }

  get store(): SteppedStore {
    return this.process.store;
  }

  /**
   * True if an `io-error` is allowed: an injected one, or that of a file system sync whose process died with the
   * result.
   */
  get mayFail(): boolean {
    return this.options.faults || this.abortedTakeovers > 0 || this.disk.hasFailedSync === true;
  }

  get merges(): number {
    return this.everServed.reduce((sum, { mergedBlocks }) => sum + mergedBlocks, 0);
  }

  async run(): Promise<void> {
    const { isOld, isPlaced } = this.options;
    if (isOld) await this.pump(addOldVolume(this));
    this.registry.raiseLevel();
    if (isPlaced) await this.pump(addPlacedVolume(this));
    else if (!isOld)
      this.addVolume(this.registry.create(this.geometry.sizeBytes, this.geometry.blockBytes), new ReferenceDisk());
    for (let step = 0; step < this.options.steps; step++) {
      await this.oneStep();
      if (this.failure) throw this.failure;
    }
    this.calm();
    await this.die(true);
    await this.openAll();
    for (const snapshot of this.snapshots) await this.checkSnapshot(snapshot);
    await this.collectAll();
    for (const snapshot of this.snapshots) await this.checkSnapshot(snapshot);
    if (this.failure) throw this.failure;
  }

  private async oneStep(): Promise<void> {
    const { prng } = this;
    const { aging } = this.options;
    if (this.volumes.some(({ served }) => served === null)) await this.openAll();
    const volume = this.pick(this.volumes);
    const count = prng.below(4);
    for (let i = 0; i < count; i++) this.request(volume);
    if (prng.chance(0.03)) this.guard(checkRandomExtents(this, volume));
    for (let i = prng.below(6); i > 0; i--) this.store.step();
    if (aging) await this.favorStore();
    this.stepStale();
    this.process.clock.advance(STEP_MS);
    if (this.options.coolings && prng.chance(this.options.coolings)) this.passCoolingIntervals();
    for (let i = prng.below(4); i > 0 && this.mergeWaits.length > 0; i--)
      this.mergeWaits.splice(prng.below(this.mergeWaits.length), 1)[0]?.();
    if (this.mergeWaits.length > 0 && prng.chance(aging ? 0.015 : 0.005)) await this.favorMerges(volume);
    if (prng.chance(0.02)) this.guard(fold(this, volume));
    if (prng.chance(aging?.snapshots ?? 0.015)) this.guard(snapshot(this, volume));
    if (prng.chance(this.options.handOvers ?? 0.01)) this.guard(handOver(this, volume));
    if (prng.chance(0.01) && this.snapshots.length > 0) await this.checkSnapshot(this.pick(this.snapshots));
    // Also reads a snapshot soon after its creation, while a stale owner may have I/O in flight.
    const unread = this.snapshots.find(({ values }) => values === null);
    if (unread && prng.chance(aging ? 0.03 : 0.1)) await this.checkSnapshot(unread);
    if (prng.chance(0.02)) cloneOne(this);
    if (prng.chance(0.005)) this.guard(remove(this, volume));
    this.stepCollectors();
    if (prng.chance(0.03) && this.disk.writeBack(prng)) {
      this.hasDroppedPages = true;
      for (const { reference } of this.volumes) reference.forgetPages();
    }
    if (prng.chance(0.05)) this.cache.loaded.evict(0);
    if (prng.chance(aging ? 0.04 : 0.02)) this.changeFaultRates();
    // Removals are short and rare.
    const deaths = (this.options.deaths ?? 0.004) + ((this.inFlightOperations.get('remove') ?? 0) > 0 ? 0.1 : 0);
    if (prng.chance(deaths) || this.volumes.some(({ map }) => map?.failed && prng.chance(0.05)))
      await this.die(prng.chance(0.5));
    if (prng.chance(this.options.failovers ?? 0.004)) await this.failOverWithRegions();
    await nextTurn();
    if (this.options.tearsSyncs && this.store.tearableSyncs) await this.die(true);
  }

  private request(volume: Disk): void {
    if (this.agedGuests === null) randomIo(this, volume);
    else this.agedGuests.request(volume);
  }

  /** A snapshot is a long chain of store operations, and a block needs dozens of snapshots to age. */
  private async favorStore(): Promise<void> {
    for (let turns = this.prng.below(8); turns > 0; turns--) {
      await nextTurn();
      for (let i = 0; i < 3; i++) this.store.step();
    }
  }

  /** Lets enough time pass for regions to cool, while the store completes nothing. */
  private passCoolingIntervals(): void {
    this.process.clock.advance((1 + this.prng.below(4)) * COOLING_INTERVAL_MS);
  }

  /** Returns true if the owner's process still runs, but has lost its lease. */
  isStale({ owned }: ServedVolume): boolean {
    return this.stale.some(({ lease }) => lease === owned?.lease);
  }

  /** Advances the stale owners slowly, and eventually kills them. */
  private stepStale(): void {
    const { prng, stale } = this;
    for (const process of [...stale]) {
      if (prng.chance(0.1)) for (let i = prng.below(4); i > 0; i--) process.store.step();
      if (prng.chance(0.1)) process.clock.advance(STEP_MS);
      if (!prng.chance(0.01)) continue;
      process.store.die();
      stale.splice(stale.indexOf(process), 1);
    }
  }

  /** A merge takes longer than most ownerships last, so the simulation sometimes lets the merges run ahead. */
  private async favorMerges(volume: Disk): Promise<void> {
    for (let turn = this.prng.below(MAX_MERGE_TURNS); turn > 0; turn--) {
      for (const resume of this.mergeWaits.splice(0)) resume();
      if (this.prng.chance(0.15)) this.request(volume);
      for (let i = 0; i < 4; i++) this.store.step();
      await nextTurn();
    }
  }

  private mergeTurn(): Promise<void> {
    return new Promise((resolve) => this.mergeWaits.push(resolve));
  }

  private changeFaultRates(): void {
    const { prng, store } = this;
    this.calm();
    store.atOnce = this.pick([0, 0.1, 0.5, 0.95]);
    if (!this.options.faults || prng.chance(0.6)) return;
    store.faults.noSpace = this.pick([0, 0.02, 0.3]);
    store.faults.ioError = this.pick([0, 0, 0.01]);
    store.faults.syncError = this.pick([0, 0, 0, 0.2]);
    if (!this.options.aging) return;
    store.faults.ambiguousAppend = this.pick([0, 0.05, 0.2]);
    store.faults.readError = this.pick([0, 0.2]);
  }

  private calm(): void {
    const { faults } = this.store;
    faults.noSpace = 0;
    faults.ioError = 0;
    faults.syncError = 0;
    faults.ambiguousAppend = 0;
    faults.readError = 0;
  }

  pick<Value>(values: readonly Value[]): Value {
    return values[this.prng.below(values.length)] as Value;
  }

  guard(work: Promise<void>): void {
    work.catch((error: unknown) => {
      this.failure ??= error;
    });
  }

  // ---- maintenance ----

  /** Counts an operation as in flight until the returned function is called or the process dies. */
  begin(what: CutShort): () => void {
    const { life, inFlightOperations } = this;
    inFlightOperations.set(what, (inFlightOperations.get(what) ?? 0) + 1);
    return () => void (life === this.life && inFlightOperations.set(what, (inFlightOperations.get(what) ?? 0) - 1));
  }

  private noteCrash(power: boolean): void {
    for (const [what, count] of this.inFlightOperations) if (count > 0) this.crashes[what]++;
    if (this.mergeWaits.length > 0) this.crashes.merge++;
    // A clone depends on its snapshot's root until it has written its first header.
    if (this.volumes.some(({ id, initialRoot }) => initialRoot !== null && !this.disk.hasHeader(id)))
      this.crashes.clone++;
    if (power && this.collectors.length > 0) this.crashes.collect++;
    this.inFlightOperations.clear();
  }

  expected(error: unknown, life = this.life): void {
    const { code } = error as ArchipelagoError;
    if (life === this.life) checkFound(error as ArchipelagoError);
    if (life === this.life && !['no-space', 'io-error'].includes(code)) throw error;
  }

  addVolume({ id, root }: VolumeRecord, reference: ReferenceDisk): void {
    this.volumes.push(new Disk(id, root, reference));
  }

  // ---- garbage collection ----

  private stepCollectors(): void {
    const { prng } = this;
    if (this.collectors.length < 2 && prng.chance(this.options.collections ?? 0.02))
      this.startCollector(prng.chance(0.5));
    // A collector occasionally pauses for a long time.
    for (const { store } of this.collectors)
      if (prng.chance(0.6)) for (let i = prng.below(12); i > 0; i--) store.step();
    if (this.collectors.length > 0 && prng.chance(0.004)) {
      this.crashes.collect++;
      this.collectors.pop()?.store.die();
    }
    this.endCollectors();
  }

  private startCollector(mayBeScoped = false): SimCollector {
    const collector = new SimCollector(
      this.disk,
      this.registry,
      this.prng.next32(),
      this.closedLogs,
      this.options.hooks?.collection,
      mayBeScoped,
    );
    this.collectors.push(collector);
    return collector;
  }

  private endCollectors(): void {
    for (const { outcome, freed } of this.collectors) {
      if (outcome === null) continue;
      const code = outcome.error instanceof ArchipelagoError ? outcome.error.code : null;
      // Until an owner has recorded the loss, a dropped page of its journal looks like damage, and must stop the cycle.
      const isGap = this.hasDroppedPages && JOURNAL_GAP.test(String(outcome.error));
      if (code === 'unavailable') this.overtaken++;
      else if (outcome.error && !isGap && !(code === 'io-error' && this.mayFail)) throw outcome.error;
      this.collected += freed;
    }
    this.collectors = this.collectors.filter(({ outcome }) => outcome === null);
  }

  /** Releases all volumes, and checks that two GC cycles free all unreferenced data. */
  private async collectAll(): Promise<void> {
    for (const volume of this.volumes) await this.untilNothingIsLost(volume, () => this.pump(release(this, volume)));
    for (let cycle = 0; cycle < 2; cycle++) {
      this.startCollector();
      while (this.collectors.length > 0) {
        for (const { store } of this.collectors) store.step();
        await nextTurn();
        this.endCollectors();
      }
    }
    const store = this.disk.open(this.prng.next32());
    await this.pump(expectNothingDead(store, this.registry), store);
  }

  async serve(
    volume: Disk,
    epoch: Epoch,
    takeover: Takeover,
    naming: Parameters<typeof OpenMap.open>[0]['naming'],
  ): Promise<void> {
    const { id, initialRoot } = volume;
    const lostUnder = takeover.lost?.epoch ?? 0;
    if (lostUnder > volume.reportedLossEpoch) volume.reportLoss(lostUnder);
    // An owner that served the volume after the loss has already loaded the surviving state.
    const isReloaded = lostUnder > 0 && lostUnder >= volume.servedUnder;
    const bootId = `boot ${this.disk.boot}`;
    const { store: blockStore, cache, life, process } = this;
    const map = await openTaken(OpenMap.open, {
      blockStore,
      takeover,
      volume: id,
      epoch,
      initialRoot,
      naming,
      bootId,
      cache,
      log: silentLog,
    });
    // Taken over meanwhile.
    if (life !== this.life) return;
    this.options.hooks?.map?.(map);
    process.logBudget ??= this.logBudgets?.create(process.clock, () => this.disk.isFull === true);
    const served = new ServedVolume({
      blockStore,
      pages: map.pages,
      owned: { map, epoch, lease: this.process.lease },
      sizeBytes: this.geometry.sizeBytes,
      blockSizeBytes: this.geometry.blockBytes,
      mergePolicy: this.mergePolicy,
      readAheadBudget: this.options.aging && this.process.readAheadBudget,
      fencing: { clock: this.process.clock, log: silentLog },
      logging: { budget: process.logBudget, clock: process.clock, log: silentLog },
    });
    this.guardBackgroundWork(served);
    if (served.writeLog !== null) {
      watchWriteHomes(served, served.writeLog, (violation) => this.guard(Promise.reject(violation)));
      await this.replayWrites(served);
      if (life !== this.life) return;
    }
    served.merger?.examineWholeMap();
    this.agingWatch.watch(served);
    this.options.hooks?.served?.(served);
    volume.map = map;
    volume.served = served;
    volume.servedUnder = epoch;
    if (isReloaded) volume.reference.reopened();
    this.everServed.push(served);
  }

  /** Mirrors `Volume.open`. The simulated registry records no end of the log. */
  private async replayWrites(served: ServedVolume): Promise<void> {
    await served.stopAdmitting();
    try {
      await served.writeLog?.takeOver({ segment: 0, length: 0 });
    } catch (error) {
      await served.revoke(() => undefined);
      throw error;
    }
    served.resumeAdmitting();
  }

  /**
   * Merges and the updates of cached entries are not awaited. A broken invariant in them crashes the process in
   * production, and fails the run here.
   */
  private guardBackgroundWork(served: ServedVolume): void {
    const [merger, blocks] = [served.merger!, served['blocks']];
    const [run, remember] = [merger['run'].bind(merger), blocks.remember.bind(blocks)];
    merger['run'] = () => Promise.resolve(this.guard(run()));
    blocks.remember = (index, generation) => {
      const block = remember(index, generation);
      const update = block.update.bind(block);
      block.update = (entry, own) => {
        try {
          update(entry, own);
        } catch (error) {
          this.failure ??= error;
        }
      };
      return block;
    };
  }

  // ---- crashes ----

  /** Kills the process, optionally with a power failure. */
  private async die(power: boolean): Promise<void> {
    this.noteCrash(power);
    this.store.die();
    if (power) for (const { store } of this.stale.splice(0)) store.die();
    // Collectors run on another host, unless the power fails there too.
    if (power) for (const { store } of this.collectors.splice(0)) store.die();
    this.mergeWaits = [];
    if (power) this.powerFailures++;
    else this.deaths++;
    if (power) this.disk.losePower(this.prng);
    this.replaceProcess(this.newProcess(), power);
    this.died = new Set(this.volumes);
    if (this.volumes.length > 2 && this.prng.chance(0.5)) {
      const gone = this.volumes.splice(this.prng.below(this.volumes.length), 1)[0] as Disk;
      this.died.delete(gone);
      this.registry.remove(gone.id);
    }
    await nextTurn();
  }

  /** Favors what hot regions must survive: a change that outlasts their cooling, and a successor that fails at once. */
  private async failOverWithRegions(): Promise<void> {
    const { prng } = this;
    if (prng.chance(0.4)) {
      const { store } = this;
      const { atOnce } = store;
      // The changes in flight stay there, while the journal's appends complete.
      store.atOnce = 1;
      this.process.clock.advance(4 * COOLING_INTERVAL_MS);
      await nextTurn();
      store.atOnce = atOnce;
    }
    await this.failOver();
    if (!prng.chance(0.3)) return;
    await this.openAll();
    await this.failOver();
  }

  /** Pauses the process beyond its lease. Another one takes over, possibly a previous owner. */
  private async failOver(): Promise<void> {
    const { prng, stale, process } = this;
    if (stale.length >= MAX_STALE) return;
    this.failovers++;
    process.expire();
    this.inFlightOperations.clear();
    const back =
      stale.length > 0 && prng.chance(0.4) ? (stale.splice(prng.below(stale.length), 1)[0] as Process) : null;
    stale.push(process);
    this.replaceProcess(back ? new Process(back.store) : this.newProcess(), false);
    // Some volumes are read back immediately, and others stay untouched for long. A volume that was not opened since a
    // power failure is always read back, because its reference model needs the surviving data.
    this.died = new Set(this.volumes.filter((volume) => prng.chance(0.3) || this.powerFailed.has(volume)));
    await nextTurn();
  }

  private newProcess(): Process {
    const store = this.disk.open(this.prng.next32());
    store.atOnce = this.store.atOnce;
    return new Process(store);
  }

  private replaceProcess(process: Process, power: boolean): void {
    this.life++;
    this.process = process;
    this.cache = pagesOfProcess(this.options);
    for (const volume of this.volumes) {
      volume.reference.processDied();
      volume.served = null;
      volume.map = null;
      volume.inFlight = 0;
      volume.maintained = false;
      if (power) this.powerFailed.add(volume);
      this.registry.void(volume.id);
    }
  }

  private readonly powerFailed = new Set<Disk>();
  private died = new Set<Disk>();

  private async openAll(): Promise<void> {
    const faults = { ...this.store.faults };
    this.calm();
    for (const volume of this.volumes) {
      if (volume.served !== null || volume.maintained) continue;
      if (this.options.cutTakeovers !== undefined && this.prng.chance(this.options.cutTakeovers))
        await this.abortTakeover(volume);
      await this.untilNothingIsLost(volume, async () => {
        if (this.died.has(volume)) await this.readAll(volume);
        this.died.delete(volume);
      });
    }
    Object.assign(this.store.faults, faults);
  }

  private async acquire(volume: Disk): Promise<void> {
    const { epoch, generation } = this.registry.acquire(volume.id);
    await this.serve(volume, epoch, await this.store.takeOver(volume.id, epoch, false), { generation });
  }

  /** Opens a volume and runs `work`. Repeats both if a write-back error surfaces. */
  private async untilNothingIsLost(volume: Disk, work: () => Promise<void>): Promise<void> {
    for (;;) {
      try {
        if (volume.served === null) await this.pump(this.acquire(volume));
        return await work();
      } catch (error) {
        if (!this.mayFail || (error as ArchipelagoError).code !== 'io-error') throw error;
        volume.reference.giveUp();
        volume.served = null;
        volume.map = null;
        this.registry.void(volume.id);
      }
    }
  }

  /** Lets a process take over a volume's log and die, at any point up to its first record. */
  private async abortTakeover(volume: Disk): Promise<void> {
    const store = this.disk.open(this.prng.next32());
    this.abortedTakeovers++;
    const { epoch } = this.registry.acquire(volume.id);
    const taken = store.takeOver(volume.id, epoch, false).then(() => undefined);
    await this.pump(taken, store);
    for (let steps = this.prng.below(MAX_ABORTED_TAKEOVER_STEPS); steps > 0; steps--) {
      store.step();
      await nextTurn();
    }
    store.die();
    this.registry.void(volume.id);
  }

  /** Reads a volume back after a crash, before any other I/O. */
  private async readAll(volume: Disk): Promise<void> {
    const power = this.powerFailed.has(volume);
    for (const block of this.geometry.usedBlocks) {
      const words = await readBlock(this, volume.served as ServedVolume, block);
      volume.reference.settle(block * this.geometry.blockSectors, words, power);
    }
    this.powerFailed.delete(volume);
  }

  private async checkSnapshot(snapshot: Snapshot): Promise<void> {
    const faults = { ...this.store.faults };
    this.calm();
    const { store: blockStore, cache } = this;
    blockStore.dropCache?.();
    const pages = new PagedTree(blockStore, snapshot.root, cache);
    const served = new ServedVolume({
      blockStore,
      pages,
      owned: null,
      sizeBytes: this.geometry.sizeBytes,
      blockSizeBytes: this.geometry.blockBytes,
    });
    const values = new Map<number, number>();
    for (const block of this.geometry.usedBlocks) {
      const words = await readBlock(this, served, block);
      for (let place = 0; place < words.length / (SECTOR_BYTES / 4); place++) {
        const sector = block * this.geometry.blockSectors + place;
        const id = sectorId(words, place, sector);
        checkSnapshotSector(
          sector,
          id,
          snapshot.possible.get(sector),
          snapshot.values === null ? null : snapshot.values.get(sector),
        );
        values.set(sector, id);
      }
    }
    snapshot.values = values;
    served.forgetBlocks();
    Object.assign(this.store.faults, faults);
  }

  /** Steps the store until `work` is done. */
  async pump(work: Promise<void>, store = this.store): Promise<void> {
    let ended = false;
    const end = () => {
      ended = true;
    };
    work.then(end, end);
    for (let idle = 0; !ended; ) {
      idle = store.step() ? 0 : idle + 1;
      if (idle > 1000) throw new Stuck('an operation is stalled although the store is idle');
      if (this.failure) throw this.failure;
      await nextTurn();
    }
    await work;
  }
}

/** Returns a cache that retains no stored pages, so that the next access detects a page that GC has wrongly deleted. */
function pagesOfProcess({ aging }: SimulationOptions): PageCache {
  return new PageCache({ storedBytes: 0, ...aging?.pageLimits });
}

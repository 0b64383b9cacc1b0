/**
 * One run of the object store over a simulated disk. Gateways upload, overwrite, copy, read and delete objects while
 * index owners crash, pause and lose power, and GC runs. The seed determines the history.
 */
import type { ArchipelagoError, VolumeId } from '../../../src/base/index.ts';
import { storeCall } from '../../../src/blocker/index.ts';
import type { DiskQuery } from '../../../src/objects/calls.ts';
import type { ObjectRecord } from '../../../src/objects/core/records.ts';
import type { BlockIdRange } from '../../../src/objects/data/block-ids.ts';
import { snapshotTag } from '../../../src/objects/object-codec.ts';
import { isHidden } from '../../../src/registry/index.ts';
import { checkOneWinner } from '../../checkers/exactly-once.ts';
import { checkBlock, checkCount, checkObject } from '../../checkers/files-are-whole.ts';
import { checkFound } from '../../checkers/no-live-object-freed.ts';
import type { SteppedStore } from '../volume/setting.ts';
import { blocksOf, SimClones } from './disks.ts';
import { makeSnapshot } from './first-snapshot.ts';
import { type Gateway, IndexSimulation, type IndexSimulationOptions } from './index-simulation.ts';
import { UNKNOWN } from './requests.ts';

const ACCOUNT = 'a';
const CONTAINERS = ['c', 'd'];
const NAMES = ['x', 'y', 'z'];
const MOST_BLOCKS = 3;
/** The content tag of the initial snapshot. */
const FIRST = 'first';
interface File {
  readonly container: string;
  readonly name: string;
  /** The current upload, according to the last response. */
  upload: string | null;
  isBusy: boolean;
}

export class TableSimulation extends IndexSimulation {
  readonly counts = {
    uploads: 0,
    refused: 0,
    copies: 0,
    removals: 0,
    reads: 0,
    disks: 0,
    lateDisks: 0,
    snapshots: 0,
    races: 0,
  };
  private readonly files: File[] = CONTAINERS.flatMap((container) =>
    NAMES.map((name) => ({ container, name, upload: null, isBusy: false })),
  );
  private readonly disks: SimClones;
  /** The initial snapshot, or null after its removal. */
  private snapshot: VolumeId | null = null;
  private uploads = 0;

  constructor(options: IndexSimulationOptions) {
    super(options);
    this.disks = new SimClones(this.registry, options.hooks?.clone);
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
    if (this.options.hasLateClones) for (const isPurged of [false, true]) await this.until(this.cloneLate(isPurged));
    this.isCalm = false;
    for (let step = 0; step < this.options.steps; step++) await this.step();
    this.calmDown();
    await this.until(this.whenIdle());
    for (const file of this.files) await this.until(this.read(file));
    for (let disk = this.disks.take(() => 0); disk !== null; disk = this.disks.take(() => 0))
      await this.until(this.readDisk(disk));
    await this.until(this.checkCounts());
    this.counts.disks = this.disks.made;
    this.counts.lateDisks = this.disks.tooLate;
    await this.collectAll();
  }

  protected async act(): Promise<void> {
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
    else if (draw === 9) await this.race(file);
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
    if (object !== null) await this.ask('remove', { ...place, conditions: {} });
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
      this.requests.attempt('remove', { ...place, conditions }),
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

  /** Like `makeDisk`, with no other client that would keep the object's blocks in the journal. */
  private async cloneLate(isPurged: boolean): Promise<void> {
    this.calmDown();
    await this.whenIdle();
    const file = this.files[0]!;
    const query = { account: ACCOUNT, container: file.container, name: file.name, reading: 'raw' } as const;
    await this.upload(file);
    const { object } = await this.ask('look', query);
    const map = object !== null && (await this.layOut(object, query)) ? await this.ask('mapDisk', query) : null;
    if (map === null) return;
    this.isPurging = isPurged;
    await this.remove(file);
    if (isPurged) await this.giveUpGraves();
    else for (let round = 0; round < 3; round++) await this.outliveTombstones();
    await this.collectOnce();
    this.disks.make(object!.etag, map);
    await this.readOrRemoveDisk();
  }

  /** Deletes an object and lets GC reclaim it, after its tombstone has expired or was purged for free space. */
  private async loseFile(file: File): Promise<void> {
    this.isPurging = this.prng.chance(0.5);
    await this.remove(file);
    await (this.isPurging ? this.giveUpGraves() : this.outliveTombstones());
    await this.collectOnce();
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
    const blocks = await blocksOf(disk, store).catch((error: ArchipelagoError) => {
      checkFound(error);
      throw error;
    });
    await this.readBlocks({ etag: disk.upload, blocks }, store);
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

  private async collectAll(): Promise<void> {
    await this.expireEverything();
    const kept = this.registry.records().filter(({ kind, name }) => kind === 'snapshot' && isHidden(name));
    checkCount(
      "the registry's list of hidden snapshots",
      this.files.filter(({ upload }) => isOfSnapshot(upload)).length,
      kept.length,
    );
    await this.expectNothingDead();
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

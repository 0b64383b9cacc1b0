/** Objects and snapshots in memory, with the means to damage their blocks. */

import { expect } from 'vitest';
import { type Generation, silentLog, type VolumeId } from '../../../src/base/index.ts';
import { type NodeStore, type ObjectName, openMemoryStore } from '../../../src/blocker/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { BlockMap } from '../../../src/mapper/core/block-map.ts';
import { FIRST_PAGE_SEQUENCE } from '../../../src/mapper/core/live.ts';
import { entryChange, PageCache, plainEntry, type UnitRange, withUnits } from '../../../src/mapper/index.ts';
import { runsOf } from '../../../src/objects/core/pieces.ts';
import { Healer } from '../../../src/objects/damage/healer.ts';
import { type DamageCommand, DamageRecord } from '../../../src/objects/damage/record.ts';
import type { ObjectService, StoredObject } from '../../../src/objects/index.ts';
import { Scrub, type ScrubOptions } from '../../../src/objects/scrub/scrub.ts';
import { SCRUB_START } from '../../../src/registry/health/scrub.ts';
import type { VolumeRecord } from '../../../src/registry/index.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { type RequestHeaders, send } from '../../gateway/swift/client.ts';
import { newWorld, signedIn } from '../../gateway/swift/world.ts';
import { NOON, RegistryHarness } from '../../registry/harness.ts';
import { putOldObject } from '../old-objects.ts';
import { TestClock } from '../support.ts';

const tokens = await signedIn();
export const MIB = 1 << 20;
export const keyOf = (name: string) => ({ account: 'demo', container: 'box', name });

/** A block's text, a shared block object, or a partial block with one more source for each write. */
type BlockContent = string | ObjectName | { base: ObjectName; writes: (UnitRange & { text: string })[] };

export class StoreFixture {
  readonly clock = new TestClock();
  readonly harness = new RegistryHarness();
  readonly registry = this.harness.registry;
  /** Runs before each command for the damage record. */
  onCommand: (command: DamageCommand) => void | Promise<void> = () => undefined;
  private readonly damageRecord = new DamageRecord(async (command) => {
    await this.onCommand(command);
    this.harness.do<DamageCommand['type']>(command);
  });
  readonly world: ReturnType<typeof newWorld>;
  readonly store: NodeStore;
  readonly index: ObjectService;
  /** The registry's volumes and snapshots. */
  records: VolumeRecord[] = [];
  /** The number of times that a block object was opened for reading. */
  reads = 0;
  /** Runs before each such read. */
  onRead: () => void = () => undefined;
  private lastId = 1_000_000;

  private constructor(blockStore: NodeStore) {
    this.world = newWorld(this.clock, { blockStore, damage: this.damageRecord });
    this.store = blockStore;
    this.index = this.world.objects;
    this.harness.startNode('n1');
    this.harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
    this.damageRecord.replace(this.registry.damageEntries() ?? []);
    this.registry.onChange((change) => {
      if (change.kind === 'damage') this.damageRecord.update(change.entry, change.isDropped);
    });
    const open = this.store.immutableObject.bind(this.store);
    this.store.immutableObject = (...name) => {
      this.reads++;
      this.onRead();
      return open(...name);
    };
  }

  static async create(blockStore = openMemoryStore()): Promise<StoreFixture> {
    const fixture = new StoreFixture(blockStore);
    await fixture.request('PUT', '');
    return fixture;
  }

  /** `name` is in the container `box`. */
  request(method: string, name: string, body?: Uint8Array, headers: RequestHeaders = {}) {
    const path = name === '' ? 'demo/box' : `demo/box/${name}`;
    return send(
      this.world.swift,
      { method, path, headers, ...(body && { body }) },
      { 'x-auth-token': tokens['anna']! },
    );
  }

  async put(name: string, body?: Uint8Array, headers?: RequestHeaders): Promise<void> {
    expect((await this.request('PUT', name, body, headers)).status).toBe(201);
  }

  /** Stores an object as version 0.3.0 did. */
  async putOld(name: string, body: Uint8Array): Promise<void> {
    await putOldObject(this.world, keyOf(name), body, { headers: { 'x-object-meta-colour': 'blue' } });
  }

  async record(name: string) {
    return (await this.index.look(keyOf(name))).object!;
  }

  async hashes(name: string): Promise<string[]> {
    const { body } = await this.request('GET', `${name}?hashmap&format=json`);
    return (JSON.parse(body.toString()) as { hashes: string[] }).hashes;
  }

  hashesOf(object: Partial<StoredObject>): Promise<string[]> {
    return collect(this.world.core.data.hashmaps.of(keyOf('virtual'), object as StoredObject));
  }

  async blocks(name: string): Promise<ObjectName[]> {
    const record = await this.record(name);
    const isOld = record.blocks.length > 0;
    const runs = isOld ? record.blocks : runsOf(await collect(this.world.core.data.reader.pieces(record, '')));
    return runs.flatMap(({ generation, first, count }) =>
      Array.from({ length: count }, (_, at) => ({ generation, index: first + at })),
    );
  }

  /** Replaces the content of a block object; null removes it. */
  async damage(block: ObjectName | undefined, bytes: string | null): Promise<void> {
    await this.store.remove('object', [block!]);
    if (bytes !== null) await this.store.writeBlock(block!.generation, block!.index, Buffer.from(bytes));
  }

  /** `blocks` has each block that is no hole. */
  async snapshot(name: string, sizeBytes: number, blockSizeBytes: number, blocks: Record<number, BlockContent>) {
    const id = ++this.lastId as VolumeId;
    const generation = id as number as Generation;
    const map = new BlockMap(null);
    for (const [key, content] of Object.entries(blocks)) {
      const index = Number(key);
      if (typeof content === 'string') {
        await this.store.writeBlock(generation, index, Buffer.from(content));
        map.place(index, { generation, index });
      } else if ('base' in content) {
        let entry = plainEntry(content.base);
        for (const [at, write] of content.writes.entries()) {
          const own = { generation: at === 0 ? generation : (++this.lastId as Generation), index };
          await this.store.writeBlock(own.generation, index, Buffer.from(write.text));
          entry = withUnits(entry, own, [write]);
        }
        map.apply(entryChange(index, entry));
      } else map.place(index, content);
    }
    const { pages, root } = map.checkpoint(generation, FIRST_PAGE_SEQUENCE);
    const { store: log } = await this.store.takeOver(id, 1 as never, true);
    for (const page of pages) await log.writePage(generation, page.sequence, page.bytes);
    await log.close();
    await this.store.removeLog(id);
    const record = { id, name, kind: 'snapshot', root, sizeBytes, blockSizeBytes } as VolumeRecord;
    this.records.push(record);
    return { ...record, block: (index: number) => ({ generation, index }) };
  }

  /** Stores an object that is a copy of the snapshot. */
  async copySnapshot(name: string, snapshot: VolumeRecord): Promise<void> {
    Object.assign(this.index.options.snapshots, { keep: async () => snapshot });
    const copy = { upload: name, generation: 1 as never, conditions: {}, headers: {}, deleteAt: null, contentType: '' };
    await this.index.copySnapshot({ ...keyOf(name), ...copy, snapshotId: snapshot.id });
  }

  async scrub(options: Partial<ScrubOptions> = {}, from = SCRUB_START) {
    const { index, store: blockStore, harness } = this;
    const defaults: ScrubOptions = {
      blockStore,
      pageCache: new PageCache(),
      index,
      healer: new Healer({ blockStore, index, damage: this.damageRecord }),
      damageEntries: async () => this.registry.damageEntries() ?? [],
      volumes: async (first) => this.records.filter(({ id }) => id >= first).slice(0, 2),
      expectStore: async () => undefined,
      report: () => undefined,
      recordsIds: false,
      bytesPerSecond: 2 ** 40,
      clock: systemClock,
      log: silentLog,
    };
    const run = harness.do({ type: 'beginScrub', startedAt: NOON, isPeriodic: false });
    const findings = await new Scrub({ ...defaults, ...options }, from).run();
    harness.do({ type: 'finishScrub', run, finishedAt: NOON, findings });
    return findings;
  }

  entries(letter: string) {
    return this.world.table.entries.filter(({ key }) => key[0] === letter.charCodeAt(0));
  }

  /** Makes the index refuse each step that lets it grow. */
  fill(error: Error): void {
    Object.assign(this.index.options, {
      admit: () => {
        throw error;
      },
    });
  }
}

export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}

/** Returns zeros with these texts at their offsets. */
export function sparse(size: number, texts: Record<number, string>): Buffer {
  const content = Buffer.alloc(size);
  for (const [offset, text] of Object.entries(texts)) content.write(text, Number(offset));
  return content;
}

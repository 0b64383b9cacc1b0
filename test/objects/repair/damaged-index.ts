/** An object index of three levels in a memory store, and ways to damage it. */
import { expect } from 'vitest';
import { type Epoch, nextTurn, type PageRef, silentLog } from '../../../src/base/index.ts';
import type { NodeStore } from '../../../src/blocker/index.ts';
import { decodeHeader, OpenTable, PageCache, StoredTable, type TableEntry, toText } from '../../../src/mapper/index.ts';
import { TablePage } from '../../../src/mapper/table/core/page.ts';
import { objectsIn } from '../../../src/objects/index.ts';
import type { IndexReport } from '../../../src/objects/repair/findings.ts';
import { CONTAINER, OwnerCluster, type OwnerNode } from '../owner-cluster.ts';

/** Long names make for few rows in a page, and so for a deep tree. */
export const nameOf = (number: number) => `${String(number).padStart(4, '0')}-${'n'.repeat(3000)}`;
export const PUBLIC = { 'x-container-read': '.r:*' };
const NEVER = 4_000_000_000;

interface StoreContent {
  readonly pages: Map<number, Map<number, Uint8Array>>;
  readonly logs: Map<
    number,
    { header: Uint8Array | null; segments: Map<number, { bytes: Uint8Array; length: number }> }
  >;
}

export interface StoredPage {
  readonly ref: PageRef;
  readonly level: number;
  /** The number of records in the page and below it. */
  readonly keys: string[];
}

export class DamagedIndex {
  readonly cluster: OwnerCluster;
  readonly names: string[] = [];
  node: OwnerNode;
  private starts = 0;
  private readonly content: StoreContent;

  constructor(store?: NodeStore) {
    this.cluster = new OwnerCluster(store);
    this.node = this.cluster.start('n0');
    this.content = this.cluster.store as unknown as StoreContent;
  }

  /** A public container with `count` objects, of which every tenth expires. All records are in pages. */
  static async create(count: number, store?: NodeStore): Promise<DamagedIndex> {
    const index = new DamagedIndex(store);
    await index.node.owner.handle('changeContainer', { ...CONTAINER, headers: PUBLIC, mayCreate: true });
    const upload = await index.node.upload('');
    for (let number = 0; number < count; number++) index.names.push(nameOf(number));
    await Promise.all(
      index.names.map((name, place) =>
        index.node.owner.handle('commit', {
          ...upload,
          name,
          upload: `u${place}`,
          deleteAt: place % 10 ? null : NEVER,
        }),
      ),
    );
    await index.checkpoint();
    return index;
  }

  get log() {
    return this.content.logs.get(this.cluster.record.id)!;
  }

  checkpoint(): Promise<null> {
    return this.node.owner.handle('giveUpGraves', {});
  }

  /** Kills the node, and starts another. */
  restart(): OwnerNode {
    this.cluster.expire(this.node);
    this.node = this.cluster.start(`n${++this.starts}`);
    return this.node;
  }

  /** Parents come before their children. */
  pages(ref = decodeHeader(this.log.header!, this.cluster.record.id).header.root!): StoredPage[] {
    const page = new TablePage(ref, this.bytesOf(ref));
    const rows = Array.from({ length: page.count }, (_, row) => row);
    const below = page.level === 0 ? [] : rows.flatMap((row) => this.pages(page.child(row)));
    const keys =
      page.level === 0
        ? rows.map((row) => toText(page.key(row)))
        : below.flatMap((each) => (each.level === 0 ? each.keys : []));
    return [{ ref, level: page.level, keys }, ...below];
  }

  leafWith(prefix: string): StoredPage {
    return this.pages().find(({ level, keys }) => level === 0 && keys.some((key) => key.startsWith(prefix)))!;
  }

  bytesOf({ generation, sequence }: PageRef): Uint8Array {
    return this.content.pages.get(generation)!.get(sequence)!;
  }

  async remove({ generation, sequence }: PageRef): Promise<void> {
    await this.cluster.store.remove('page', [{ generation, index: sequence }]);
  }

  check(node = this.node): Promise<IndexReport> {
    return this.withTime(node.repairs.check(this.cluster.record));
  }

  repair(node = this.node): Promise<IndexReport> {
    return this.withTime(node.repairs.repair(this.cluster.record));
  }

  /** Advances the clock a little at each turn, so that pauses between attempts end. */
  private async withTime<Result>(work: Promise<Result>): Promise<Result> {
    let isRunning = true;
    void Promise.allSettled([work]).then(() => (isRunning = false));
    for (; isRunning; await nextTurn()) this.cluster.clock.advance(1);
    return work;
  }

  /** The index is sound, and the listing and all counts show exactly these objects. */
  async expectObjects(names: readonly string[]): Promise<void> {
    expect(await this.check()).toMatchObject({ ok: true, problems: [], objects: names.length });
    const query = { prefix: '', delimiter: '', marker: '', endMarker: '', reverse: false, limit: 500 };
    const listed = objectsIn(await this.node.owner.handle('objects', { ...CONTAINER, query }));
    expect(listed.map((row) => ('name' in row ? row.name : ''))).toEqual(names.toSorted());
    const counts = {
      objects: names.length,
      bytes: listed.reduce((sum, row) => sum + ('bytes' in row ? row.bytes : 0), 0),
    };
    const found = await this.node.owner.handle('look', { ...CONTAINER, name: null });
    if (names.length > 0) expect(found).toMatchObject({ account: { containers: 1, ...counts }, container: counts });
  }
}

export const objectKeyOf = (name: string) => `odemo\0box\0${name}`;

export function isReportedLost({ lost }: IndexReport, name: string): boolean {
  const path = `demo/box/${name}`;
  return lost.some(({ kind, from, to }) => kind === 'objects' && (from ?? '') <= path && (to === null || path < to));
}

/** Changes the index directly, bypassing the object service. */
export async function tamper(index: DamagedIndex, put: TableEntry[], remove: Uint8Array[] = []): Promise<void> {
  const { cluster } = index;
  await index.node.owner.release();
  const { id } = cluster.record;
  const acquire = {
    type: 'acquire',
    id,
    node: index.node.name,
    livenessEpoch: index.node.livenessEpoch,
    epoch: cluster.record.epoch,
  } as const;
  const { generation } = cluster.apply<'acquire'>(acquire);
  const epoch: Epoch = cluster.record.epoch;
  const takeover = await cluster.store.takeOver(id, epoch, true);
  const log = {
    takeover,
    volume: id,
    epoch,
    initialRoot: null,
    naming: { generation },
    bootId: 'boot',
    log: silentLog,
  };
  const table = await OpenTable.open({ ...log, blockStore: cluster.store, cache: new PageCache() });
  await table.change([], () => ({ put, remove, result: null }));
  await table.close();
  index.restart();
}

export async function entriesOf({ cluster }: DamagedIndex): Promise<TableEntry[]> {
  const table = await StoredTable.read(cluster.store, cluster.record.id, 'boot');
  const entries: TableEntry[] = [];
  for await (const entry of table!.entries(Uint8Array.of(), Uint8Array.of(255))) entries.push(entry);
  return entries;
}

/** Writes millions of object records into the index of a stopped cluster, as one checkpoint. No blocks are written. */
import { type Generation, silentLog, type VolumeId } from '../../../src/base/index.ts';
import type { BlockStore } from '../../../src/blocker/index.ts';
import { bootId } from '../../../src/daemon/boot-id.ts';
import type { NodeConfig } from '../../../src/daemon/config.ts';
import { openStore } from '../../../src/daemon/open-store.ts';
import { encodeHeader } from '../../../src/mapper/core/header.ts';
import {
  type ByteString,
  decodeCell,
  encodeCell,
  KeyTree,
  PageCache,
  StoredTable,
  salvageLog,
  type TableEntry,
  toByteString,
} from '../../../src/mapper/index.ts';
import { overlay } from '../../../src/mapper/table/core/overlay.ts';
import { SortedMap } from '../../../src/mapper/table/core/sorted-map.ts';
import { TableCheckpoint } from '../../../src/mapper/table/table-checkpoint.ts';
import { SIZES } from '../../../src/mapper/table/table-content.ts';
import { accountEntry, accountOf, containerEntry, containerOf } from '../../../src/objects/codec.ts';
import { accountKey, containerKey, type ObjectKey, objectKey, objectsOf } from '../../../src/objects/core/keys.ts';
import { objectOf } from '../../../src/objects/object-codec.ts';

/** The average fill of a leaf after insertions in random order. */
const LEAF_FILL = Math.LN2;
/** The records refer to distinct blocks, which GC must mark, in generations that the cluster does not reach. */
const FIRST_GENERATION = 1_000_000;
const BLOCKS_PER_GENERATION = 4096;
const PAGE_WRITES = 32;

export interface FillOptions {
  /** The object whose record is repeated. */
  readonly template: ObjectKey;
  /** An empty container of the same account. */
  readonly container: string;
  readonly count: number;
  /** The records refer to the blocks of the template, and so can be read. */
  readonly sharesBlocks?: boolean;
  /** Replaces `nameAt`. The names must be ASCII, and ascend. */
  nameOf?(place: number): string;
}

/** Returns a name of 46 characters. Names sort like their 32-bit positions. */
export function nameAt(position: number, suffix = 'original'): string {
  const digits = position.toString(16).padStart(8, '0');
  return `photos/${digits.slice(0, 2)}/${digits.slice(2, 4)}/${digits}-holiday-img-${suffix}.jpg`;
}

/** The changes of a journal, and generated records that no other key lies between. */
class GeneratedChanges extends SortedMap<ByteString | null> {
  prefix = '';
  records: () => Iterable<readonly [ByteString, ByteString]> = () => [];

  override range(from: ByteString, to: ByteString | null) {
    const hasRecords = from <= this.prefix && (to === null || this.prefix < to);
    return overlay(super.range(from, to), hasRecords ? this.records() : [], 'ascending');
  }
}

/** The index must be the only log in the store, and must have a checkpoint. */
export async function fillIndex(config: NodeConfig, options: FillOptions): Promise<void> {
  const store = await openStore(config, true, silentLog);
  const volume = await onlyLog(store);
  const { epoch } = (await store.readLog(volume))!;
  const takeover = await store.takeOver(volume, epoch, true);
  const log = await salvageLog(store, takeover, {
    volume,
    epoch,
    bootId: bootId(),
    isSelfContained: true,
    expected: null,
  });
  const tree = new KeyTree(store, new PageCache(), log.root);
  const changes = new GeneratedChanges();
  for (const [key, cell] of log.journal.range('', null)) changes.set(key, cell);
  await addRecords(new StoredTable(tree, log.journal), changes, options);
  const header = log.header!;
  const pageBytes = SIZES.pageBytes * LEAF_FILL;
  const checkpoint = new TableCheckpoint(tree, changes, pageBytes, header.namingGeneration, header.nextPageSequence);
  const writes: Promise<void>[] = [];
  for await (const { generation, sequence, bytes } of checkpoint.pages) {
    writes.push(takeover.store.writePage(generation, sequence, bytes));
    if (writes.length === PAGE_WRITES) await writes.shift();
  }
  await Promise.all(writes);
  await takeover.store.sync();
  const { root, nextSequence: nextPageSequence } = checkpoint;
  const segment = log.nextSegment;
  await takeover.store.writeHeader(encodeHeader(volume, epoch, { ...header, root, nextPageSequence, segment }));
  await takeover.store.dropSegments(segment);
  await store.close();
}

async function addRecords(table: StoredTable, changes: GeneratedChanges, options: FillOptions): Promise<void> {
  const { template, container, count } = options;
  const entryOf = async (key: Uint8Array) => ({ key, ...decodeCell((await table.cell(toByteString(key)))!) });
  const put = (entry: TableEntry) => changes.set(toByteString(entry.key), encodeCell(entry));
  const object = await entryOf(objectKey(template));
  const grown = <Counts extends { objects: number; bytes: number }>(record: Counts): Counts => ({
    ...record,
    objects: record.objects + count,
    bytes: record.bytes + count * objectOf(object)!.size,
  });
  const ofAccount = await entryOf(accountKey(template.account));
  put(accountEntry(ofAccount.key, grown(accountOf(ofAccount)!)));
  const ofContainer = await entryOf(containerKey(template.account, container));
  put(containerEntry(ofContainer.key, grown(containerOf(ofContainer)!)));
  changes.prefix = toByteString(objectsOf(template.account, container));
  changes.records = function* () {
    for (let place = 0; place < count; place++) {
      // The order of names is unrelated to the order of uploads.
      const block = (place * 7919) % count;
      const generation = (FIRST_GENERATION + Math.floor(block / BLOCKS_PER_GENERATION)) as Generation;
      const blocks = [{ generation, first: block % BLOCKS_PER_GENERATION, count: 1 }];
      const name = options.nameOf?.(place) ?? nameAt(Math.floor((place / count) * 2 ** 32));
      yield [
        changes.prefix + name,
        encodeCell({ blocks: options.sharesBlocks ? object.blocks : blocks, value: object.value }),
      ];
    }
  };
}

async function onlyLog(store: BlockStore): Promise<VolumeId> {
  for await (const [id] of store.listLogs()) if (id !== undefined) return id;
  throw new Error('the store has no object index');
}

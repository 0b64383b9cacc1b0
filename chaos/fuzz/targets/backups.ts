/** The files of a backup target, with valid checksums around the damage. */
import assert from 'node:assert/strict';
import { zstdCompressSync } from 'node:zlib';
import { chunkKey } from '../../../src/backup/chunks/chunks.ts';
import type { ChunkReader } from '../../../src/backup/chunks/reader.ts';
import type { TargetContext } from '../../../src/backup/context.ts';
import type { IndexRoot } from '../../../src/backup/layers/format.ts';
import { encodeManifest, type Header, readHeader, viewOf } from '../../../src/backup/manifest.ts';
import { END_OF_KEYS, readSection, type Section } from '../../../src/backup/objects/parts.ts';
import { CHUNK_BYTES, type StoredRow } from '../../../src/backup/objects/rows.ts';
import { StoredObjects } from '../../../src/backup/objects/stored-objects.ts';
import { salvageTable } from '../../../src/backup/salvage/table.ts';
import { contentsOf } from '../../../src/backup/site/contents.ts';
import { chooseSource } from '../../../src/backup/site/source.ts';
import { encodeTable } from '../../../src/backup/table.ts';
import { MANIFESTS, sha256 } from '../../../src/backup/target/format.ts';
import { readBackup } from '../../../src/backup/volumes/fetching.ts';
import { describeBackup } from '../../../src/backup/volumes/items.ts';
import { requireManifest } from '../../../src/backup/volumes/reading.ts';
import { ArchipelagoError, collect, EMPTY, SECTOR_BYTES } from '../../../src/base/index.ts';
import { prefixSize } from '../../../src/crypto/cipher.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { accountEntry, accountOf, containerEntry, containerOf } from '../../../src/objects/codec.ts';
import { objectEntry, objectOf } from '../../../src/objects/object-codec.ts';
import { MemoryFiles } from '../../fixtures/memory-target.ts';
import type { Mutator } from '../mutator.ts';
import { mustSucceed } from '../oracle.ts';
import { CATALOG, HEADER, ID, RUN_SUMMARY, sampleRows } from './backup-samples.ts';

const initialized = new MemoryFiles();
await initialized.connect().identity.initialize();

export class DamagedTarget extends MemoryFiles {
  readonly context: TargetContext = {
    target: this.connect(),
    clock: systemClock,
    signal: new AbortController().signal,
  };
  private readonly mutator: Mutator;

  constructor(mutator: Mutator) {
    super(initialized.files);
    this.mutator = mutator;
  }

  /** Pads the content with zeros, and returns its hash. */
  addChunk(content: string | Buffer, lengthBytes: number, probability = 0.05): string {
    const data = Buffer.concat([Buffer.from(content)], lengthBytes);
    const hash = sha256(data);
    this.files.set(chunkKey(`${hash}.${ID}`), this.mutator.bytes(zstdCompressSync(data), probability));
    return hash;
  }

  addManifest(fields: Partial<Header>, body: string[] | IndexRoot, probability: number): void {
    const { mutator } = this;
    const header = { ...HEADER, ...fields };
    const [first, , ...lines] = encodeManifest(
      Array.isArray(body) ? { header, table: new Map(body.entries()) } : { header, root: body },
    )
      .toString()
      .split('\n');
    const table = mutator.text(lines.join('\n'), probability / 3);
    const json = mutator.json({ ...JSON.parse(first!), tableSha256: sha256(table) }, probability);
    const content = Buffer.from(`${json}\n${sha256(json)}\n${table}`);
    this.files.set(`${MANIFESTS}/${header.id}`, mutator.bytes(content, probability / 10));
  }
}

export async function fuzzManifest(mutator: Mutator): Promise<void> {
  const files = new DamagedTarget(mutator);
  const { context } = files;
  const hashes = [files.addChunk('first', HEADER.chunkSize), files.addChunk('last', SECTOR_BYTES)];
  // Version 0.4.0 writes none of these fields.
  files.addManifest(mutator.chance(0.3) ? { settings: undefined, group: undefined, run: undefined } : {}, hashes, 0.8);
  const manifest = await requireManifest(context.target, ID);
  const { header } = manifest;
  assert.deepEqual(viewOf((await readHeader(context.target, ID))!), viewOf(header));
  mustSucceed(() => JSON.stringify([viewOf(header), describeBackup(header)]));
  await readBackup(manifest, context, async (offset, data) => assert(offset + data.length <= header.size));
}

export async function fuzzCatalog(mutator: Mutator): Promise<void> {
  const files = new DamagedTarget(mutator);
  const content = mutator.json({ version: 1, ...CATALOG }, 0.8);
  const size = Math.ceil((Buffer.byteLength(content) + 1) / SECTOR_BYTES) * SECTOR_BYTES;
  const header = { id: '1'.repeat(16), part: 'catalog', catalog: RUN_SUMMARY, size, chunkSize: CHUNK_BYTES } as const;
  if (size <= 8192 && mutator.chance(0.7)) files.addManifest({ ...header, content }, [], 0.2);
  else files.addManifest(header, [files.addChunk(content, size)], 0.2);
  files.addManifest({}, [], 0.1);
  const source = await chooseSource({ all: true, acceptLoss: mutator.chance(0.1) }, 'new', files.context);
  // A restore sends these to the cluster as JSON.
  mustSucceed(() =>
    JSON.stringify([
      contentsOf(source).volumes.map(({ description }) => description),
      source.runs.map(({ catalog }) => catalog),
    ]),
  );
}

export async function fuzzObjectRows(mutator: Mutator): Promise<void> {
  // The chunks of a part take a hundred times as long as its rows.
  const rows = await (mutator.chance(0.03) ? readPart(mutator) : readRows(mutator));
  mustSucceed(() => rows.forEach(storeRow));
}

async function readRows(mutator: Mutator): Promise<StoredRow[]> {
  const json = mutator.json({ version: 1, items: sampleRows(sha256('')) });
  const reader = { read: async () => Buffer.from(`${json}\0`) } as unknown as ChunkReader;
  const rows = await readSection(reader, { hash: '0' } as Section);
  if (typeof rows === 'string') throw new ArchipelagoError('corrupt', rows);
  return rows;
}

async function readPart(mutator: Mutator): Promise<StoredRow[]> {
  const files = new DamagedTarget(mutator);
  const sections = [[[btoa('a'), btoa('z'), true]], sampleRows(files.addChunk('data', CHUNK_BYTES))];
  const hashes = sections.map((items) => files.addChunk(mutator.json({ version: 1, items }, 0.5), CHUNK_BYTES));
  const snapshotId = mutator.text(`${ID}.0.last`, 0.3).slice(0, 100);
  files.addManifest({ part: 'objects', snapshotId, size: 2 ** 31, chunkSize: CHUNK_BYTES }, hashes, 0.2);
  const stored = await StoredObjects.open([ID], files.context);
  const rows = await collect(stored.rows([{ from: '', to: END_OF_KEYS }]));
  await stored.read(rows.flatMap((row) => (row.kind === 'piece' && row.id !== null ? row : [])));
  for (const row of rows) if (row.kind === 'gap' && row.isRange) throw new ArchipelagoError('corrupt', row.problem);
  return rows;
}

/** Encodes and decodes the record that a restore would put into the object index. */
function storeRow(row: StoredRow): void {
  const counts = { containers: 0, objects: 0, bytes: 0 };
  const content = { upload: 'u', blockBytes: CHUNK_BYTES, blocks: [], snapshot: null };
  if (row.kind === 'account') accountOf(accountEntry(EMPTY, { ...counts, ...row.settings }));
  if (row.kind === 'bucket') containerOf(containerEntry(EMPTY, { ...counts, ...row.settings }));
  if (row.kind === 'version') objectOf(objectEntry(EMPTY, { ...content, ...row.settings }));
}

const master = new MasterKey(Buffer.alloc(32));

/** The salt is random, so a seed repeats the positions of the damage, but not the bytes. */
export function fuzzEnvelope(mutator: Mutator): void {
  const lengths = [0, 1, 100, 4095, 4096, 4097, 9000, 4097 + (256 << 10)];
  const [content, maxBytes] = [Buffer.alloc(mutator.pick(lengths), 'content'), mutator.pick([...lengths, 2 ** 32])];
  const sample = master.encrypt('name', content);
  const file = mutator.bytes(sample);
  const result = master.decrypt('name', file.subarray(0, prefixSize(maxBytes)), maxBytes);
  if (result === null) throw new ArchipelagoError('corrupt', 'the file fails its authentication');
  assert.deepEqual(result, content.subarray(0, maxBytes));
  assert(maxBytes < content.length || file.equals(sample), 'a complete read detects every change');
}

/** The header stays intact, because the search for its wrong byte takes 255 checksums for each byte. */
export function fuzzSalvage(mutator: Mutator): void {
  const { chunkSize } = HEADER;
  const written = new Map(mutator.several(8, (place) => [3 * place + mutator.below(3), sha256(`${place}`)] as const));
  const header = { ...HEADER, size: 24 * chunkSize, dataBytes: written.size * chunkSize };
  const lines = mutator.list(encodeTable(written).split(/(?<=\n)/), 0.3).join('');
  const { table, gaps } = salvageTable(mutator.bytes(Buffer.from(mutator.text(lines, 0.5)), 0.5), header);
  const ranges = [...gaps, ...table.keys().map((index) => ({ offset: index * chunkSize, length: chunkSize }))];
  let [end, totalBytes] = [0, 0];
  for (const { offset, length } of ranges.sort((a, b) => a.offset - b.offset)) {
    assert(offset >= end && length > 0, 'chunks and gaps do not overlap');
    [end, totalBytes] = [offset + length, totalBytes + length];
  }
  assert(end <= header.size && totalBytes >= header.dataBytes, 'the gaps explain the missing data');
  if (gaps.length > 0) throw new ArchipelagoError('corrupt', 'a range is lost');
}

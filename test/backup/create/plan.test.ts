/** Which base a backup trusts, and which chunks it reads. Offsets and sizes are in MiB, the size of a chunk here. */
import { expect, it } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import type { AdminClient } from '../../../src/api/client/client.ts';
import { planBackup } from '../../../src/backup/create/plan.ts';
import { encodeManifest, type Header } from '../../../src/backup/manifest.ts';
import { MAX_CHUNKS } from '../../../src/backup/table.ts';
import { sha256 } from '../../../src/backup/target/format.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { sessionOf } from '../fake-node.ts';
import { contextOf, sourceOf } from '../support.ts';

const MIB = 1024 ** 2;
const HEADER: Header = { ...sourceOf(Buffer.alloc(0)).header, size: 5 * MIB, chunkSize: MIB, dataBytes: 0 };
const BASE = {
  backup: HEADER.id,
  uri: '',
  snapshot: { id: HEADER.snapshotId, root: HEADER.snapshotRoot, createdAt: HEADER.snapshotAt },
};
const DAMAGED = { ...BASE, backup: 'd'.repeat(16) };

interface Case {
  readonly base?: Partial<Header>;
  readonly session?: Partial<Parameters<typeof planBackup>[0]>;
  /** One for each page. */
  readonly extents?: ([kind: 'data' | 'zero', start: number, end: number] | Error)[];
}

/** The base has data in all of its five chunks but chunk 3. */
async function plan({ base, session, extents = [] }: Case) {
  const table = new Map([0, 1, 2, 4].map((index) => [index, sha256('')]));
  const files = new MemoryFiles([
    [`manifests/${BASE.backup}`, encodeManifest({ header: { ...HEADER, ...base }, table })],
    [`manifests/${DAMAGED.backup}`, Buffer.alloc(0)],
  ]);
  const request = async (_: string, { query }: { query: { base?: string; start: number } }) => {
    const extent = query.base === BASE.snapshot.id ? extents[query.start] : undefined;
    if (extent === undefined) return { extents: [], next: null };
    if (extent instanceof Error) throw extent;
    const [kind, start, end] = extent;
    const page = [{ offset: start * MIB, length: (end - start) * MIB, zero: kind === 'zero' }];
    return { extents: page, next: query.start + 1 };
  };
  const context = { ...contextOf(files.connect()), client: { request } as unknown as AdminClient };
  const warnings: string[] = [];
  const begun = sessionOf(3, { size: HEADER.size, bases: [BASE], ...session });
  const { index, candidates, baseExport: _, ...result } = await planBackup(begun, context, warnings);
  const { forced, touched, dropped } = candidates.at(0);
  const changed = [...forced.union(touched)].sort();
  const isInherited = (chunk: number) => chunk * MIB < begun.size && !changed.includes(chunk) && !dropped.has(chunk);
  const unchanged = [...index.tables.values()].flatMap((chunks) => [...chunks.keys()]).filter(isInherited);
  return { ...result, unchanged, changed, warnings };
}

const resize = (from: number, to: number, blockSize = MIB / 4): Case => ({
  base: { size: from * MIB },
  session: { size: to * MIB, blockSize },
});

it.each<[string, Case, number[], number[]]>([
  ['no change', resize(4.5, 4.5), [0, 1, 2, 4], []],
  ['a write of one chunk', { extents: [['data', 1, 2]] }, [0, 2, 4], [1]],
  ['a write across two chunks', { extents: [['data', 2.75, 3.25]] }, [0, 1, 4], [2, 3]],
  ['a discard of one chunk', { extents: [['zero', 1, 2]] }, [0, 2, 4], []],
  ['a discard that starts and ends within chunks', { extents: [['zero', 0.5, 2.5]] }, [4], [0, 2]],
  ['a discard within a hole', { extents: [['zero', 3.25, 3.5]] }, [0, 1, 2, 4], [3]],
  ['a discard of a short last chunk', { ...resize(4.5, 4.5), extents: [['zero', 4, 4.5]] }, [0, 1, 2], []],
  ['a shrink to the end of a chunk', resize(5, 2), [0, 1], []],
  ['a shrink into a chunk', resize(5, 1.5, 4 * MIB), [0], [1]],
  ['growth from within a chunk', resize(4.5, 9), [0, 1, 2], [4]],
  ['growth from within a larger block', resize(5, 9, 4 * MIB), [0, 1, 2, 4], [5, 6, 7]],
])('plans %s', async (_, input, unchanged, changed) => {
  expect(await plan(input)).toEqual({ base: BASE.backup, chunkSize: MIB, unchanged, changed, warnings: [] });
});

it.each<Partial<Header>>([
  { clusterId: 'other' },
  { snapshotId: '7' },
  { snapshotRoot: '1/1/1' },
  { snapshotAt: '2026-02-01T12:00:00.000Z' },
])('takes nothing from the backup of another snapshot, with %j', async (base) => {
  expect(await plan({ base })).toMatchObject({ base: null, unchanged: [] });
});

it('skips a removed base silently, and a damaged one with a warning', async () => {
  const bases = [{ ...BASE, backup: '0'.repeat(16) }, DAMAGED, BASE];
  const warnings = [expect.stringContaining(DAMAGED.backup)];
  expect(await plan({ session: { bases } })).toMatchObject({ base: BASE.backup, warnings });
});

it('takes nothing from a base whose comparison fails halfway', async () => {
  const result = await plan({ extents: [['data', 0, 1], new ArchipelagoError('not-found', 'gone')] });
  expect(result).toMatchObject({ base: null, unchanged: [], warnings: [expect.stringContaining('gone')] });
  await expect(plan({ extents: [new TypeError('bug')] })).rejects.toThrow('bug');
});

it('keeps the chunk size of the base unless another is requested', async () => {
  const base = { chunkSize: MIB / 4 };
  expect(await plan({ base })).toMatchObject({ base: BASE.backup, ...base });
  expect(await plan({ base, session: base })).toMatchObject({ base: BASE.backup, ...base });
  expect(await plan({ base, session: { full: true } })).toMatchObject({ base: null, unchanged: [], ...base });
  const changed = await plan({ base, session: { chunkSize: MIB } });
  expect(changed).toMatchObject({ base: null, unchanged: [], chunkSize: MIB, warnings: [] });
});

it('raises a requested chunk size that is too small for the data, and stays incremental', async () => {
  const result = await plan({ session: { size: 2 ** 50, blockSize: MIB, blocks: MAX_CHUNKS, chunkSize: MIB / 16 } });
  expect(result).toMatchObject({ base: BASE.backup, chunkSize: MIB, warnings: [expect.stringContaining('raised')] });
});

it('doubles the chunks until a manifest can list all data', async () => {
  const planData = (mib: number, size = 2 ** 50) => plan({ session: { size, blockSize: 64 * MIB, blocks: mib / 64 } });
  expect(await planData(MAX_CHUNKS)).toMatchObject({ base: BASE.backup, chunkSize: MIB });
  expect(await planData(MAX_CHUNKS + 64)).toMatchObject({ base: null, chunkSize: 2 * MIB });
  expect(await planData(MAX_CHUNKS + 64, MAX_CHUNKS * MIB)).toMatchObject({ chunkSize: MIB });
  expect(await planData(64 * MAX_CHUNKS)).toMatchObject({ chunkSize: 64 * MIB });
  await expect(planData(64 * MAX_CHUNKS + 64)).rejects.toMatchObject({ code: 'invalid-argument' });
});

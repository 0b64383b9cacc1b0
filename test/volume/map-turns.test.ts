/** Block status and diffs of a large map do a bounded amount of work in each event loop iteration. */
import { afterEach, beforeAll, expect, test, vi } from 'vitest';
import { type Epoch, type Generation, type PageRef, silentLog, type VolumeId } from '../../src/base/index.ts';
import { openMemoryStore } from '../../src/blocker/index.ts';
import { LEAF_FANOUT } from '../../src/mapper/core/leaf.ts';
import { OpenMap, PageCache, PagedTree } from '../../src/mapper/index.ts';
import { diffPage } from '../../src/volume/inspection/diff.ts';
import { SCANS_AT_ONCE } from '../../src/volume/map-turns.ts';
import { COMPARISONS_PER_TURN, ENTRIES_PER_TURN, UNPACED_ENTRIES } from '../../src/volume/serving/allocation.ts';
import { ServedVolume } from '../../src/volume/serving/served-volume.ts';
import { countsPerTurn } from '../support/turns.ts';

const [DENSE, LEAVES, REQUESTS] = [1000, 20, 16];
const blockSizeBytes = 64 << 10;
const sizeBytes = (LEAVES + 1) * LEAF_FANOUT * blockSizeBytes;
const denseBytes = DENSE * blockSizeBytes;
const blockStore = openMemoryStore();
let root: PageRef | null;

beforeAll(async () => {
  const [volume, epoch, generation] = [1 as VolumeId, 1 as Epoch, 1 as Generation];
  const takeover = await blockStore.takeOver(volume, epoch, false);
  const options = { initialRoot: null, naming: { generation }, bootId: 'b', cache: new PageCache(), log: silentLog };
  const map = await OpenMap.open({ blockStore, takeover, volume, epoch, ...options });
  const indexes = [...Array(DENSE).keys(), ...Array.from({ length: LEAVES }, (_, at) => (at + 1) * LEAF_FANOUT)];
  await Promise.all(indexes.map((index) => map.recordChange({ kind: 'plain', index, generation })));
  const point = await map.createSnapshotPoint(2 as Generation);
  await point.durable;
  root = point.root;
});
afterEach(() => void vi.restoreAllMocks());

function open(): ServedVolume {
  const pages = new PagedTree(blockStore, root, new PageCache());
  return new ServedVolume({ blockStore, pages, owned: null, sizeBytes, blockSizeBytes });
}

const many = (request: () => Promise<unknown>) => Promise.all(Array.from({ length: REQUESTS }, request));

test.for([
  { allocated: true, limit: ENTRIES_PER_TURN + REQUESTS * UNPACED_ENTRIES },
  { allocated: false, limit: 2 * COMPARISONS_PER_TURN },
])('block status visits at most $limit entries in an iteration', async ({ allocated, limit }) => {
  const volume = open();
  await volume.pages.load(0);
  const { mock } = vi.spyOn(volume.pages, 'nextAllocated');
  const request = async () =>
    expect(await volume.extents(0, denseBytes, 10, allocated ? null : root)).toEqual([
      { lengthBytes: denseBytes, allocated },
    ]);
  const counts = await countsPerTurn(
    () => mock.calls.length,
    () => many(request),
  );
  expect(Math.max(...counts)).toBeLessThanOrEqual(limit);
});

test("a scan does not wait for another volume's backlog", async () => {
  const busy = open();
  let completed = 0;
  const backlog = many(() => busy.extents(0, denseBytes, 10).then(() => completed++));
  await open().extents(0, denseBytes, 10);
  expect(completed).toBeLessThanOrEqual(2 * SCANS_AT_ONCE);
  await backlog;
});

test('diffs read a few pages in an iteration', async () => {
  const { mock } = vi.spyOn(blockStore, 'readPage');
  const request = async () => {
    const { extents } = await diffPage(blockStore, { from: null, to: root, sizeBytes, blockSizeBytes, start: 0 });
    expect(extents).toHaveLength(LEAVES + 1);
  };
  const counts = await countsPerTurn(
    () => mock.calls.length,
    () => many(request),
  );
  expect(Math.max(...counts)).toBeLessThanOrEqual(2 * SCANS_AT_ONCE + 1);
});

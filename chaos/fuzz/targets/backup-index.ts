/** Manifests of version 2. Each index node is mutated before it gets its hashes, so the damage passes all checksums. */
import assert from 'node:assert/strict';
import { encodeCopy, encodeDirectory, FANOUT, type NodeRef, PAGE_BYTES } from '../../../src/backup/layers/format.ts';
import { type Header, readStoredManifest } from '../../../src/backup/manifest.ts';
import { removeBackups } from '../../../src/backup/prune/remove.ts';
import { salvaging } from '../../../src/backup/salvage/salvage.ts';
import { verifyBackups } from '../../../src/backup/verify/verify.ts';
import { openDifferences } from '../../../src/backup/volumes/differences.ts';
import { readBackup } from '../../../src/backup/volumes/fetching.ts';
import { requireManifest, type StoredDisk } from '../../../src/backup/volumes/reading.ts';
import { SECTOR_BYTES } from '../../../src/base/index.ts';
import type { Mutator } from '../mutator.ts';
import { codeOf } from '../oracle.ts';
import { HEADER, ID } from './backup-samples.ts';
import { DamagedTarget } from './backups.ts';

const REGION_CHUNKS = 1024;
const REGION_BYTES = REGION_CHUNKS * HEADER.chunkSize;
/** An intact backup of the same disk, from which a standby would start. */
const BASE_ID = '1'.repeat(16);
/** Most inputs must get past the first node. */
const NODE_DAMAGE = 0.12;

/** Returns the size of a disk whose last region has a short chunk, and the height and the text of its root. */
function addIndex(files: DamagedTarget, mutator: Mutator, last: number, height: number, damage: number) {
  const addData = (content: string, lengthBytes: number) => files.addChunk(content, lengthBytes, 0);
  const addNode = (sample: string): NodeRef => {
    const text = Buffer.from(mutator.text(sample, damage));
    const copies = [0, 1].map((copy) => mutator.bytes(encodeCopy(text, copy), damage / 10));
    return copies.map((copy) => files.addChunk(copy, copy.length, damage / 5)).join('/');
  };
  const addRegion = (region: number) => {
    const first = region * REGION_CHUNKS;
    const lastBytes = region === last ? PAGE_BYTES + SECTOR_BYTES : HEADER.chunkSize;
    const table = `${first} ${addData('first', HEADER.chunkSize)}\n${first + 1} ${addData('last', lastBytes)}\n`;
    const layers = [
      `folds 1\npack ${addData('old pack', 3 * PAGE_BYTES)}\n1 2 d\n5 3 z\n17 1 d\n`,
      `folds 0\npack ${addData(`new pack ${damage}`, PAGE_BYTES)}\n2 1 t\n6 1 d\n16 1 z\n`,
    ];
    const refs = [addNode(table), ...layers.slice(0, mutator.pick([0, 1, 2, 2])).map(addNode)];
    // A node of one kind in the place of another.
    const [head = refs[0]!, ...tail] = mutator.list(refs, damage);
    return { dataBytes: HEADER.chunkSize + lastBytes, refs: [head, ...tail] } as const;
  };
  let entries = new Map([0, last].map((region) => [region, addRegion(region)]));
  for (let level = 0; level < height; level++) {
    const parents = [...Map.groupBy(entries, ([position]) => Math.floor(position / FANOUT))];
    entries = new Map(
      parents.map(([position, children]) => [
        position,
        {
          dataBytes: children.reduce((sum, [, { dataBytes }]) => sum + dataBytes, 0),
          refs: [addNode(encodeDirectory(new Map(children)))],
        },
      ]),
    );
  }
  const dataBytes = entries.values().reduce((sum, entry) => sum + entry.dataBytes, 0);
  const size = last * REGION_BYTES + HEADER.chunkSize + PAGE_BYTES + SECTOR_BYTES;
  return { fields: { size, dataBytes } satisfies Partial<Header>, root: { height, entries } };
}

export async function fuzzIndex(mutator: Mutator): Promise<void> {
  const files = new DamagedTarget(mutator);
  const { context } = files;
  const [last, height] = [mutator.pick([1, 70, 5000]), mutator.pick([0, 0, 1, 2])];
  for (const [id, damage] of [
    [BASE_ID, 0],
    [ID, NODE_DAMAGE],
  ] as const) {
    const { fields, root } = addIndex(files, mutator, last, height, damage);
    files.addManifest({ ...fields, id }, root, 2 * damage);
  }
  const read = (disk: StoredDisk, options = {}) =>
    readBackup(disk, context, async (offset, { length }) => assert(offset + length <= disk.header.size), options);
  const restore = async () => read(await requireManifest(context.target, ID));
  const attempt = (step: () => Promise<unknown>) => step().then(() => null, codeOf);

  const problem = await attempt(restore);
  await mutator.pick([
    () =>
      attempt(async () => {
        const manifest = await requireManifest(salvaging({ acceptLoss: true }, context).target, ID);
        await read(manifest, { onLoss: () => undefined });
      }),
    () =>
      attempt(async () => {
        const ids = mutator.pick([
          [BASE_ID, ID],
          [ID, BASE_ID],
        ]);
        const [before, after] = await Promise.all(ids.map((id) => readStoredManifest(context.target, id)));
        const { present, wanted } = await openDifferences(before!, after!, context);
        // A standby compares the data if the geometry differs.
        const isAligned =
          present?.header.size === wanted.header.size && present.header.chunkSize === wanted.header.chunkSize;
        await read(wanted, isAligned ? { present } : {});
      }),
    () =>
      attempt(async () => {
        const { backups } = await verifyBackups([ID], context);
        assert(problem === null || !backups[0]!.ok, 'a backup that passes its verification can be restored');
      }),
    async () => {
      await attempt(() => removeBackups([BASE_ID], context));
      assert.equal(await attempt(restore), problem, 'a prune keeps what a restore needs');
    },
  ])();
  if (problem !== null) await restore();
}

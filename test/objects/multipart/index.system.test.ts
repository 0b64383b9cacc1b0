/** Multipart uploads in a real object index: their limits, and their repair. */
import { expect, it } from 'vitest';
import { checksumsLength } from '../../../src/objects/core/hashes.ts';
import { containerKey } from '../../../src/objects/core/keys.ts';
import { BLOCK_BYTES, type NewPiece } from '../../../src/objects/core/pieces.ts';
import { ContentReader, type ContentReaderOptions } from '../../../src/objects/data/content-reader.ts';
import { PieceDraft } from '../../../src/objects/data/piece-draft.ts';
import { type IndexCaller, objectCalls, objectParts } from '../../../src/objects/index.ts';
import { multipartTag, piecesOfParts, readParts } from '../../../src/objects/multipart/completion.ts';
import { partKey, uploadKey } from '../../../src/objects/multipart/records.ts';
import { longOnly } from '../../support/long-only.ts';
import { CONTAINER } from '../owner-cluster.ts';
import { DamagedIndex, entriesOf, tamper } from '../repair/damaged-index.ts';

const METADATA = { headers: {}, contentType: '', deleteAt: null };
const CHECKSUM = { algorithm: 'SHA512', value: Buffer.alloc(64, 1).toString('base64') } as const;

const callsOf = (index: DamagedIndex) =>
  objectCalls(((name, request) => index.node.owner.handle(name, request)) as IndexCaller);

/** Each part has one piece, with a block that is adjacent to no other. */
async function createUpload(index: DamagedIndex, name: string, sizes: readonly number[]) {
  const [calls, key] = [callsOf(index), { ...CONTAINER, name, id: 'id' }];
  const generation = await index.node.owner.handle('openGeneration', {});
  await calls.createUpload({ ...key, settings: { metadata: METADATA } });
  const commits = sizes.map((size, place) => {
    const sha256 = (place + 1).toString(16).padEnd(64, 'x').replace('x', `f${name}`).replaceAll('x', '0');
    const checksums = Buffer.alloc(checksumsLength(size), 1).toString('base64');
    const pieces: NewPiece[] = [{ length: size, block: { generation, index: 2 * place }, sha256, checksums }];
    const content = { size, blockBytes: BLOCK_BYTES, blocks: [], pieces, upload: `part${place}`, generation };
    return calls.commitPart({ ...key, ...content, number: place + 1, etag: sha256.slice(0, 32), checksum: CHECKSUM });
  });
  await Promise.all(commits);
  return { key, generation };
}

longOnly(it)(
  'completes 10,000 parts of different sizes into a small record, checkpoints, and finds each part',
  async () => {
    const index = await DamagedIndex.create(0);
    const sizes = Array.from({ length: 10_000 }, (_, place) => (place < 5000 ? BLOCK_BYTES - place : place));
    const { key, generation } = await createUpload(index, 'a', sizes);
    const calls = callsOf(index);
    const parts = await readParts(calls, key, 0, sizes.length);
    const reader = new ContentReader({ index: calls } as unknown as ContentReaderOptions);
    const draft = new PieceDraft(calls, { account: key.account, list: 'list', generation });
    for await (const piece of piecesOfParts(calls, reader, key, parts)) await draft.add(piece);
    const etag = multipartTag(parts);
    const completion = { etag, partCount: parts.length, completes: { id: key.id, revision: 0, etag } };
    const commit = { ...key, ...METADATA, ...(await draft.finish()), upload: 'list', generation, conditions: {} };
    expect(await calls.commit({ ...commit, ...completion })).toMatchObject({ etag: expect.stringMatching(/-10000$/) });
    await index.checkpoint();
    expect(await index.check()).toMatchObject({ problems: [] });
    const entries = await entriesOf(index);
    const ofKind = (letter: string) => entries.filter((entry) => entry.key[0] === letter.charCodeAt(0));
    expect([ofKind('e').length, ofKind('o')[0]!.value.length < 200]).toEqual([0, true]);
    const record = (await index.restart().stat('a'))!;
    for (const number of [1, 128, 129, 4999, 5001, 9990, 10_000]) {
      const start = sizes.slice(0, number - 1).reduce((sum, size) => sum + size, 0);
      const { value } = await objectParts(calls, record, number).next();
      expect(value).toEqual({ number, start, size: sizes[number - 1], checksum: CHECKSUM });
    }
  },
  60_000,
);

it('repairs the counts after the loss of a part, an upload and a container, and frees the orphaned parts', async () => {
  const index = await DamagedIndex.create(0);
  const { key: kept } = await createUpload(index, 'a', [100_000, 200_000]);
  const { key: lost } = await createUpload(index, 'b', [400_000]);
  expect(await index.check()).toMatchObject({ problems: [] });
  await tamper(index, [], [partKey(kept, 1), uploadKey(lost), containerKey(kept.account, kept.container)]);
  expect((await index.repair()).problems).toEqual(
    expect.arrayContaining([
      'multipart upload demo/box/a/id counts 300000 bytes, but has 200000',
      'the parts of demo/box/b/id belong to no multipart upload',
    ]),
  );
  expect(await index.check()).toMatchObject({ problems: [] });
  const calls = callsOf(index);
  expect(await calls.look({ ...CONTAINER, name: null })).toMatchObject({
    account: { partBytes: 200_000 },
    container: { uploads: 1, partBytes: 200_000 },
  });
  expect(await calls.removeContainer(CONTAINER)).toBeNull();
  await index.cluster.run(11 * 60_000);
  expect((await entriesOf(index)).flatMap(({ blocks }) => blocks)).toEqual([]);
});

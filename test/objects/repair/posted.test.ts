/** Checks and repairs of posted blocks. */
import { expect, it } from 'vitest';
import { postedKey } from '../../../src/objects/core/keys.ts';
import { keyOfTag } from '../../../src/objects/pending/records.ts';
import { CONTAINER } from '../owner-cluster.ts';
import { DamagedIndex, tamper } from './damaged-index.ts';

const uploader = { account: 'demo', user: 'anna:key' };
const HASHES = ['aa', 'bb', 'cc'].map((byte) => byte.repeat(32));

it("recounts an account's posted bytes when entries are lost or cannot be decoded", async () => {
  const index = await DamagedIndex.create(0);
  const { owner } = index.node;
  const { generation } = await index.node.put('object');
  for (const [place, sha256] of HASHES.entries()) {
    const piece = { length: 10 ** place, block: { generation, index: 10 + place }, sha256, checksums: '' };
    expect(await owner.handle('postBlock', { uploader, generation, piece })).toBeNull();
  }
  expect(await index.check()).toMatchObject({ ok: true });
  const undecodable = { key: postedKey(uploader, HASHES[0]!), value: Uint8Array.of(1, 255), blocks: [] };
  await tamper(index, [undecodable], [postedKey(uploader, HASHES[1]!)]);
  const report = await index.repair();
  expect(report.lost).toMatchObject([{ kind: 'posted blocks' }]);
  expect(report.problems).toContain('account demo counts 111 bytes of posted blocks, but has 100');
  const { account } = await index.node.owner.handle('look', { account: 'demo', container: null, name: null });
  expect(account?.postedBytes).toBe(100);
});

it('keeps the charge of a pending upload under a new owner, and ends it when the record is lost', async () => {
  const index = await DamagedIndex.create(0);
  const { owner } = index.node;
  const { generation } = await index.node.put('object');
  const [target, sha256] = [{ ...CONTAINER, name: 'object' }, HASHES[0]!];
  const upload = { target, uploader, writer: 'demo:anna', merkle: sha256, bytes: 100 };
  const { tag } = (await owner.handle('admitPending', { ...upload, takenPostedBytes: 0, newHashes: 1 })) as {
    tag: string;
  };
  await owner.handle('reserveBlocks', { uploader, upload: '', pending: tag, blocks: [{ sha256, found: null }] });
  const piece = { length: 100, block: { generation, index: 10 }, sha256, checksums: '' };
  await owner.handle('postBlock', { uploader, generation, piece });
  expect(await index.restart().owner.handle('look', target)).toMatchObject({
    account: { postedBytes: 95, openUploads: 1, postedHashes: 1 },
    container: { postedBytes: 95 },
  });
  expect(await index.check()).toMatchObject({ problems: [] });
  await tamper(index, [], [keyOfTag(tag)]);
  expect((await index.repair()).problems).toEqual([
    'container demo/box counts 95 bytes of posted blocks, but has 0',
    'account demo counts 95 bytes of posted blocks, but has 0',
  ]);
  expect((await index.node.owner.handle('look', target)).account).not.toHaveProperty('openUploads');
});

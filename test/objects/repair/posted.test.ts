/** Checks and repairs of posted blocks. */
import { expect, it } from 'vitest';
import { postedKey } from '../../../src/objects/core/keys.ts';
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

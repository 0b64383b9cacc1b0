/** A restore ignores quotas, but must keep the usage of an account exact. */
import { expect, test } from 'vitest';
import { accountEntry, accountOf } from '../../../src/objects/codec.ts';
import { accountKey } from '../../../src/objects/core/keys.ts';
import { BLOCK_BYTES, zeroPiece } from '../../../src/objects/core/pieces.ts';
import { MAX_ACCOUNT_BYTES } from '../../../src/objects/core/quotas.ts';
import { CONTAINER, OwnerCluster } from '../owner-cluster.ts';

test('a restore fills an account to its limit, and refuses the next object', async () => {
  const node = new OwnerCluster().start('a');
  await node.createContainer();
  const { generation, size } = await node.put('original');
  const look = () => node.owner.handle('look', { ...CONTAINER, name: 'original' });
  const { container, object } = await look();
  const key = accountKey(CONTAINER.account);
  await node.owner['present']!.table.change([key], ([entry]) => {
    const put = [accountEntry(key, { ...accountOf(entry!)!, bytes: MAX_ACCOUNT_BYTES - size })];
    return { put, remove: [], result: null };
  });
  const bucket = { ...CONTAINER, createdAtMs: container!.createdAtMs, tenancy: 0 };
  const content = { generation, size, blockBytes: BLOCK_BYTES, blocks: [], pieces: [zeroPiece(size)] };
  const version = { settings: { ...object!, firstUpload: 'first' }, isLatest: true, undelete: false, content };
  const restore = (name: string) =>
    node.owner.handle('restoreVersions', { bucket, versions: [{ ...version, name, upload: name }] });
  await restore('last');
  await expect(restore('excess')).rejects.toThrow('limit of 8 PiB');
  expect([await node.stat('excess'), (await look()).account?.bytes]).toEqual([null, MAX_ACCOUNT_BYTES]);
});

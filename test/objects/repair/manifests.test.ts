/** A check lists the manifests that reach more than their writers may read. */
import { expect, it } from 'vitest';
import { describeSuspects } from '../../../src/gateway/cli/objects/suspect-manifests.ts';
import { encodeManifest, md5Of } from '../../../src/objects/core/manifests.ts';
import { CONTAINER } from '../owner-cluster.ts';
import { DamagedIndex } from './damaged-index.ts';

const ROLES = { 'demo:anna': 'owner', 'demo:carl': 'member', 'other:bob': 'owner', 'ops:root': 'operator' } as const;

it('lists them in current and old versions, without calling the index damaged', async () => {
  const { node, cluster } = await DamagedIndex.create(0);
  const parts = { account: 'demo', container: 'pärts' };
  const text = JSON.stringify({
    Statement: {
      Effect: 'Allow',
      Principal: { AWS: 'other' },
      Action: 's3:*',
      Resource: ['arn:aws:s3:::pärts', 'arn:aws:s3:::pärts/allowed/*'],
    },
  });
  const grants = [{ access: 'read', text: 'other' }] as const;
  await node.owner.handle('changeContainer', { ...CONTAINER, headers: {}, mayCreate: false, isVersioning: true });
  await node.owner.handle('changeContainer', {
    ...parts,
    headers: { 'x-container-read': 'demo:carl' },
    mayCreate: true,
  });
  await node.owner.handle('changeConfiguration', { ...parts, kind: 'policy', text });
  await node.owner.handle('changeSharing', { ...parts, name: 'shared', grants, conditions: {} });
  const store = async (name: string, prefix: string, writer?: string) => {
    const headers = { 'x-object-manifest': `p%C3%A4rts/${prefix}` };
    const request = await node.upload(name, { headers, ...(writer && { writer }) });
    const attempt = { id: `${await node.owner.handle('stamp', {})}${request.upload}`, isRetry: false };
    await node.owner.handle('once', { attempt, name: 'commit', request });
  };
  for (const writer of [...Object.keys(ROLES), 'demo:gone']) await store(writer, 'private/', writer);
  await store('anonymous', 'private/');
  for (const prefix of ['private/', 'shared/', 'allowed/']) await store('replaced', prefix, 'other:bob');

  const report = await node.repairs.check(cluster.record, undefined, ROLES);
  expect(report).toMatchObject({
    ok: true,
    suspectManifestCount: 4,
    suspectManifests: [
      { path: 'demo/box/anonymous', writer: null },
      { path: 'demo/box/demo:gone', writerRemoved: true },
      { path: 'demo/box/other:bob', version: null, writerRemoved: false },
      { path: 'demo/box/replaced', version: expect.stringMatching(/^\d+$/), segments: 'p%C3%A4rts/private/' },
    ],
  });
  expect(describeSuspects(report)).toMatch(/Found 4 manifests.*demo:gone \(removed\)/s);
});

it('lists a static manifest only for the segments of nested ones, and skips a damaged one', async () => {
  const { node, cluster } = await DamagedIndex.create(0);
  const parts = { account: 'demo', container: 'pärts', headers: { 'x-container-read': 'demo:carl' } };
  await node.owner.handle('changeContainer', { ...parts, mayCreate: true });
  const slo = { size: 1, etag: md5Of('') };
  let first = 0;
  const store = async (name: string, writer: string, segment: string) => {
    const entry = { name: segment, bytes: 1, hash: slo.etag, content_type: '', last_modified: '' };
    const content = encodeManifest([segment.startsWith('/box/') ? { ...entry, sub_slo: true } : entry]);
    const upload = await node.upload(name, { writer, slo, size: content.length, etag: md5Of(content) });
    const request = { ...upload, blocks: [{ generation: upload.generation, first: ++first, count: 1 }] };
    if (name !== 'damaged') await cluster.store.writeBlock(upload.generation, first, content);
    const attempt = { id: `${await node.owner.handle('stamp', {})}${request.upload}`, isRetry: false };
    await node.owner.handle('once', { attempt, name: 'commit', request });
  };
  await store('direct', 'demo:gone', '/pärts/1');
  await store('middle', 'demo:anna', '/box/direct');
  await store('allowed', 'demo:carl', '/box/middle');
  await store('cycle', 'other:bob', '/box/cycle');
  for (const name of ['damaged', 'nested']) await store(name, 'other:bob', '/box/middle');

  expect(await node.repairs.check(cluster.record, undefined, ROLES)).toMatchObject({
    ok: true,
    suspectManifests: [{ path: 'demo/box/nested', segments: 'p%C3%A4rts/1' }],
  });
});

it.each([
  ['member', 0],
  ['tenant-member', 1],
] as const)('with the ACL entry `*:USER`, the manifest of a %s gives %d suspects', async (role, count) => {
  const { node, cluster } = await DamagedIndex.create(0);
  const parts = { account: 'demo', container: 'parts', headers: { 'x-container-read': '*:carl' } };
  await node.owner.handle('changeContainer', { ...parts, mayCreate: true });
  const request = await node.upload('large', { headers: { 'x-object-manifest': 'parts/a' }, writer: 'other:carl' });
  const attempt = { id: `${await node.owner.handle('stamp', {})}${request.upload}`, isRetry: false };
  await node.owner.handle('once', { attempt, name: 'commit', request });
  const report = await node.repairs.check(cluster.record, undefined, { 'other:carl': role });
  expect(report.suspectManifestCount ?? 0).toBe(count);
});

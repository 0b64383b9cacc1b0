/** Checks and repairs of bucket claims and configurations. A lost policy must never become "no policy". */
import { expect, it } from 'vitest';
import { claimEntry, configurationEntry } from '../../../src/objects/buckets/records.ts';
import { bucketKey, configurationKey, containerKey } from '../../../src/objects/core/keys.ts';
import { DamagedIndex, entriesOf, tamper } from './damaged-index.ts';

const BUCKET = { account: 'demo', container: 'böx' };
const POLICY = { ...BUCKET, kind: 'policy' } as const;

async function withPolicy(...objects: string[]): Promise<DamagedIndex> {
  const index = await DamagedIndex.create(0);
  await index.node.owner.handle('changeContainer', { ...BUCKET, headers: {}, mayCreate: true });
  for (const name of objects) await index.node.put(name, BUCKET);
  await index.node.owner.handle('changeConfiguration', { ...POLICY, text: 'deny' });
  expect(await index.check()).toMatchObject({ ok: true });
  return index;
}

const keysOf = async (index: DamagedIndex) =>
  (await entriesOf(index)).map(({ key }) => String(Buffer.from(key))).filter((key) => /^[bk]/.test(key));

async function repair(index: DamagedIndex) {
  expect(await index.check()).toMatchObject({ ok: false });
  const report = await index.repair();
  expect(await index.check()).toMatchObject({ ok: true, problems: [] });
  return report;
}

it('rebuilds a lost claim, and removes claims and configurations of no container', async () => {
  const index = await withPolicy();
  const before = await keysOf(index);
  expect(before).toEqual(['bbox', 'bböx', 'kpolicy\0demo\0böx']);
  const stray = configurationEntry({ ...BUCKET, kind: 'cors' }, { revision: 'r', text: '[]' });
  await tamper(index, [claimEntry('gone', 'demo'), stray], [bucketKey('böx')]);
  expect(await repair(index)).toMatchObject({ problemCount: 3 });
  expect(await keysOf(index)).toEqual(before);
  expect(await index.node.owner.handle('findBucket', { bucket: 'böx', account: null })).toBe('demo');
});

it.each([
  ['missing', [], [configurationKey('policy', BUCKET)]],
  ['undecodable', [{ key: configurationKey('policy', BUCKET), value: Uint8Array.of(1, 0xff), blocks: [] }], []],
  ['outdated', [configurationEntry(POLICY, { revision: 'older', text: 'allow' })], []],
])('fails for a policy that is %s, also after a repair, until it is set again', async (_, put, remove) => {
  const index = await withPolicy();
  await tamper(index, put, remove);
  const read = () => index.node.owner.handle('configuration', POLICY);
  await expect(read()).rejects.toMatchObject({ code: 'corrupt' });
  expect((await repair(index)).problems.join()).toContain('the policy configuration of demo/böx is lost');
  await expect(read()).rejects.toMatchObject({ code: 'corrupt' });
  await index.node.owner.handle('changeConfiguration', { ...POLICY, text: 'deny' });
  expect(await read()).toMatchObject({ text: 'deny' });
});

it('keeps the claim and the policy of a rebuilt container, until that is removed', async () => {
  const index = await withPolicy('object');
  await tamper(index, [], [containerKey('demo', 'böx')]);
  await repair(index);
  expect(await index.node.owner.handle('configuration', POLICY)).toMatchObject({ text: 'deny' });
  const doomed = ['object', null].map((name) => ({ container: 'böx', name }));
  expect(await index.node.owner.handle('removeAll', { account: 'demo', doomed })).toEqual([null, null]);
  expect(await keysOf(index)).toEqual(['bbox']);
});

it('keeps the trash of a rebuilt container, and lets the user replace a lost retention', async () => {
  const index = await withPolicy('object');
  const setRetention = () =>
    index.node.owner.handle('changeRetention', { ...BUCKET, retentionMs: 1e9, isConfirmed: false });
  const read = () => index.node.owner.handle('configuration', { ...BUCKET, kind: 'lifecycleTrash' });
  await setRetention();
  const before = await read();
  await tamper(index, [], [containerKey('demo', 'böx')]);
  await repair(index);
  expect(await read()).toEqual(before);
  await index.node.owner.handle('removeAll', { account: 'demo', doomed: [{ container: 'böx', name: 'object' }] });
  await tamper(index, [], [configurationKey('lifecycleTrash', BUCKET)]);
  await repair(index);
  expect(await setRetention()).toEqual({ refused: 'needs-confirmation' });
});

it('frees the name of an empty container that is lost', async () => {
  const index = await withPolicy();
  await tamper(index, [], [containerKey('demo', 'böx')]);
  await repair(index);
  expect(await keysOf(index)).toEqual(['bbox']);
});

/** `latest:VOLUME` and groups, in a target that several clusters and tenants share. */
import { expect, it } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import type { AdminClient } from '../../../src/api/client/client.ts';
import { listBackups } from '../../../src/backup/history/list.ts';
import { encodeManifest, type Header, readHeader } from '../../../src/backup/manifest.ts';
import { describeBackup } from '../../../src/backup/volumes/items.ts';
import { selectBackup, selectGroup } from '../../../src/backup/volumes/selection.ts';
import { LARGEST_LABELS } from '../../support/labels.ts';
import { contextOf, imageOf, sourceOf } from '../support.ts';

const HEADER = { ...sourceOf(imageOf(1)).header, dataBytes: 0 };
const idOf = (day: number) => String(day).padStart(16, '0');
const timeOf = (day: number) => `2020-01-0${day}T00:00:00.000Z`;
const of = (account: string) => ({ labels: { 'archipelago/account': account } });
const successor = { settings: { ...describeBackup(HEADER), restoredFrom: { clusterId: 'c', id: '1', backup: '' } } };

/** Stores one backup for each day, from day 1 on. Null is a damaged one. */
async function contextWith(backups: readonly (Partial<Header> | null)[], volumes: object[] = [], standby = {}) {
  const memory = new MemoryFiles();
  const target = memory.connect();
  await target.identity.initialize();
  for (const [place, fields] of backups.entries()) {
    const header = { ...HEADER, id: idOf(place + 1), snapshotAt: timeOf(place + 1), ...fields };
    const key = `manifests/${header.id}`;
    memory.files.set(key, fields ? encodeManifest({ header, table: new Map() }) : Buffer.from('damage'));
    memory.modifiedAtMs.set(key, Date.parse(header.snapshotAt));
  }
  const request = async (operation: string, input?: { query?: { after?: string; trashedAfter?: string } }) => {
    if (operation !== 'describeVolumes') return { clusterId: 'here', ...standby };
    return input?.query?.after || input?.query?.trashedAfter ? [] : volumes;
  };
  return { ...contextOf(target), client: { request } as unknown as AdminClient };
}

const outcomeOf = (selection: ReturnType<typeof selectBackup>) =>
  selection.then(
    ({ headers }) => headers.map(({ id }) => Number(id)).join(),
    ({ code }) => code,
  );

it.each<[string, (Partial<Header> | null)[], object, string]>([
  ['the newest data', [{}, {}, { snapshotAt: timeOf(1) }, { part: 'snapshot' }, { volume: 'other' }], {}, '2'],
  ['no backup', [{ volume: 'other' }], {}, 'not-found'],
  ['this cluster and another', [{ clusterId: 'here' }, {}], {}, '1'],
  ['two other clusters', [{}, { clusterId: 'd' }], {}, 'conflict'],
  ['a restored site', [{}, { clusterId: 'd', ...successor }], {}, '2'],
  ['a drill', [{ clusterId: 'd', ...successor }, {}, { clusterId: 'd', ...successor }], {}, 'conflict'],
  ['a successor without its account', [of('a'), { volumeId: '5', ...successor }], { account: 'a' }, '2'],
  ['two tenants', [of('a'), { volumeId: '5', ...of('b') }], {}, 'conflict'],
  ['one of two tenants', [of('a'), { volumeId: '5', ...of('b') }], { account: 'a' }, '1'],
  ['the wrong tenant', [of('a')], { account: 'b' }, 'conflict'],
  ['older damage', [null, {}], {}, '2'],
  ['newer damage', [{}, null], {}, 'corrupt'],
  ['accepted damage', [{}, null], { acceptLoss: true }, '1'],
])('resolves latest:VOLUME for %s', async (_, backups, criteria, expected) => {
  expect(await outcomeOf(selectBackup('latest:disk', criteria, await contextWith(backups)))).toBe(expected);
});

/** `text` is the volume and the snapshot, as in `here/1@2`, and then those of the promoted predecessors. */
function switched(text: string) {
  const [own, ...predecessors] = text.split(' ').map((each) => {
    const [clusterId = '', id = '', snapshotId = ''] = each.split(/[/@]/);
    return { clusterId, id, snapshotId, backup: '' };
  });
  const settings = { ...describeBackup(HEADER), id: own!.id, ...(predecessors.length > 0 && { predecessors }) };
  const schedule = { id: 's', name: 'mirror', run: timeOf(1) };
  return { clusterId: own!.clusterId, volumeId: own!.id, snapshotId: own!.snapshotId, schedule, settings };
}

const FAILED_OVER = ['here/1@2', 'here/1@3', 'b/10@11 here/1@2'];
const FOLLOWING = { state: 'following', sourceClusterId: 'b' };

it.each<[string, string[], string[], object, string]>([
  ['a promoted volume without a backup', ['b/1@2', 'b/1@3'], ['here/10@0 b/1@2'], {}, '1'],
  ['one that has only diverged backups', ['b/1@3'], ['here/10@0 b/1@2'], {}, 'not-found'],
  ['a failback without a backup', FAILED_OVER, ['here/20@0 b/10@11 here/1@2'], {}, '3'],
  ['a failback', [...FAILED_OVER, 'here/20@21 b/10@11 here/1@2'], ['here/20@0 b/10@11 here/1@2'], {}, '4'],
  ['the old primary as a standby', FAILED_OVER, ['here/1@0'], FOLLOWING, '3'],
  ['an old primary that continues by itself', FAILED_OVER, ['here/1@0'], {}, '2'],
  ['a third site', ['a/1@3', 'a/20@21 b/10@11 a/1@2', 'b/30@31 a/20@21 b/10@11 a/1@2'], [], {}, '3'],
])('resolves latest:VOLUME to no diverged backup for %s', async (_, backups, volumes, standby, expected) => {
  const descriptions = volumes.map((each) => switched(each).settings);
  const context = await contextWith(backups.map(switched), descriptions, standby);
  expect(await outcomeOf(selectBackup('latest:disk', {}, context))).toBe(expected);
});

it('marks the backups that follow the promotion of their volume', async () => {
  const { backups } = await listBackups(await contextWith(FAILED_OVER.map(switched)));
  expect(backups.map(({ diverged }) => diverged)).toEqual([undefined, true, undefined]);
});

it.each([
  ['first', {}, '1,2'],
  [idOf(2), {}, '1,2'],
  ['7', {}, 'conflict'],
  ['second', {}, 'not-found'],
  ['second', { acceptLoss: true }, '3'],
  ['latest:disk', {}, '1,2'],
])('resolves the group %s with %o', async (group, criteria, expected) => {
  const member = { group: { id: '7', members: 2 }, snapshotAt: timeOf(1) };
  const context = await contextWith([
    { ...member, snapshotName: 'disk@first' },
    { ...member, volume: 'log', snapshotId: '8' },
    { ...member, volume: 'web', snapshotId: '9', snapshotName: 'web@second', clusterId: 'd' },
    {},
  ]);
  expect(await outcomeOf(selectGroup(group, criteria, context))).toBe(expected);
});

it('fits the largest labels, grants and image path into a header', async () => {
  const text = '"'.repeat(255);
  const keys = Array.from({ length: 64 }, (_, place) => String(place).padEnd(63, 'x'));
  const access = keys.map((key) => ({ client: `${key}x`, readOnly: false, snapshots: false }));
  const settings = { ...successor.settings, access, image: '\x01'.repeat(64 + 256 + 1024) };
  const labels = LARGEST_LABELS;
  const { target } = await contextWith([{ volume: text, snapshotName: text, labels, settings }]);
  expect(await readHeader(target, idOf(1))).toMatchObject({ labels, settings: { access } });
});

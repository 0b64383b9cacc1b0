/** No command gives an operator's snapshot a name under which the sweeper would remove it. */
import { expect, it } from 'vitest';
import { wait } from '../../../chaos/sim/model/operations/maintenance.ts';
import { BACKUP_BASE_LABEL, backupSnapshotName } from '../../../src/base/index.ts';
import { DATA, GEOMETRY, setUp } from '../../recovery/lost-node.ts';

const name = backupSnapshotName('disk', 'a'.repeat(16));

async function withDisk() {
  const node = await setUp();
  await node.api('createVolume', { body: { name: 'disk', size: GEOMETRY.sizeBytes } });
  await node.write('disk');
  return node;
}

it.each([
  ['snapshotVolume', { name: 'disk', body: { name } }],
  ['snapshotGroup', { body: { volumes: ['disk'], suffix: name.slice('disk@'.length) } }],
  ['renameVolume', { name: 'monday', body: { name } }],
] as const)('%s refuses the name of a backup snapshot', async (operation, input) => {
  const { api } = await withDisk();
  await api('snapshotVolume', { name: 'disk', body: { name: 'monday' } });
  await expect(api(operation, input as never)).rejects.toThrow('reserved for backups');
});

it('a base returns from the trash under its own name only while its volume exists', async () => {
  const { run, api, propose, read, takeAsBackup } = await withDisk();
  await api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
  const { id } = await takeAsBackup(name);
  await propose({ type: 'label', id, labels: { [`${BACKUP_BASE_LABEL}target`]: 'backup' } });
  await api('removeVolume', { name });
  await api('restoreFromTrash', { name });
  await wait(run, 60);
  for (const each of [name, 'disk']) await api('removeVolume', { name: each });
  await expect(api('restoreFromTrash', { name })).rejects.toMatchObject({ hint: expect.stringContaining('--as') });
  await api('restoreFromTrash', { name, body: { name: 'kept' } });
  await wait(run, 60);
  expect(await read('kept')).toEqual(DATA);
});

it("an operator's snapshot that serves as a base cannot get a name under which the next backup removes it", async () => {
  const { api, propose, record } = await withDisk();
  await api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
  await api('snapshotVolume', { name: 'disk', body: { name: 'monday' } });
  await propose({ type: 'label', id: record('monday').id, labels: { [`${BACKUP_BASE_LABEL}target`]: 'backup' } });
  await expect(api('renameVolume', { name: 'monday', body: { name } })).rejects.toThrow('reserved for backups');
  await api('removeVolume', { name: 'monday' });
  await expect(api('restoreFromTrash', { name: 'monday', body: { name } })).rejects.toThrow('reserved for backups');
});

it('a protected snapshot cannot get a name under which site backups omit it', async () => {
  const { api } = await withDisk();
  await api('snapshotVolume', { name: 'disk', body: { name: 'monday' } });
  await api('protectVolume', { name: 'monday' });
  await expect(api('renameVolume', { name: 'monday', body: { name } })).rejects.toThrow('reserved for backups');
});

it('the protection of a backup snapshot warns that site backups omit it until it is renamed', async () => {
  const { api, takeAsBackup } = await withDisk();
  const inSite = async () => (await api('describeSiteVolumes', { query: {} })).volumes.map((volume) => volume.name);
  await takeAsBackup(name);
  expect((await api('protectVolume', { name })).warnings).toEqual([expect.stringContaining('rename it')]);
  expect(await inSite()).toEqual(['disk']);
  await api('renameVolume', { name, body: { name: 'kept' } });
  expect((await api('protectVolume', { name: 'kept' })).warnings).toBeUndefined();
  expect(await inSite()).toEqual(['disk', 'kept']);
});

it('a base cannot get another reserved name, under which the next backup would still remove it', async () => {
  const { api, propose, takeAsBackup } = await withDisk();
  await api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
  const { id } = await takeAsBackup(name);
  await propose({ type: 'label', id, labels: { [`${BACKUP_BASE_LABEL}target`]: 'backup' } });
  const body = { name: `kept-${name}` };
  await expect(api('renameVolume', { name, body })).rejects.toThrow('reserved for backups');
  await api('removeVolume', { name });
  await expect(api('restoreFromTrash', { name, body })).rejects.toThrow('reserved for backups');
});

/** Recoveries, backups and restores of volumes that have 64 labels. */
import { expect, it, onTestFinished } from 'vitest';
import { quietCommand } from '../../chaos/sim/model/backups/commands.ts';
import { makeDeterministic } from '../../chaos/sim/model/backups/determinism.ts';
import { raiseLevel } from '../../chaos/sim/model/operations/maintenance.ts';
import { createBackup } from '../../src/backup/create/create.ts';
import { restoreBackup } from '../../src/backup/restore.ts';
import { createSiteBackup } from '../../src/backup/site/create.ts';
import { restoreSite } from '../../src/backup/site/restore.ts';
import {
  ACCOUNT_LABEL,
  backupSnapshotName,
  DOUBT_LABEL,
  MOUNTED_LABEL,
  RECOVERED_LABEL,
} from '../../src/base/index.ts';
import { isBackupBase, LOG_IS_MISSING } from '../../src/registry/index.ts';
import { FULL_LABELS } from '../support/labels.ts';
import { DATA, setUp } from './lost-node.ts';

const chunkSize = 1 << 16;

async function withDisk(level: number) {
  const node = await setUp(level);
  await node.api('createVolume', { body: { name: 'disk', size: chunkSize, labels: FULL_LABELS } });
  await node.write('disk');
  return node;
}

it.each([3, 5, 6])(
  'a recovery at level %i marks a volume whose log is missing, and keeps its labels',
  async (level) => {
    const { run, api, record, read, lose } = await withDisk(level);
    await lose(() => run.cluster.faults.store.removeLog(record('disk').id));
    expect(record('disk').labels).toEqual({ ...FULL_LABELS, [DOUBT_LABEL]: LOG_IS_MISSING });
    expect(run.registry.level).toBe(6);
    await api('labelVolume', { name: 'disk', body: { key0: null, other: 'x' } });
    await expect(read('disk')).rejects.toThrow('doubtful');
  },
);

it.each([5, 6])('an adoption at level %i never serves an unfinished import', async (level) => {
  const { run, api, record, write, read, beginImport, lose, adopt } = await setUp(level);
  await beginImport('disk', FULL_LABELS);
  await write('disk');
  await lose();
  if (level < 6) {
    await expect(adopt(true)).rejects.toThrow(/'disk' would have too many labels.* needs feature level 6/);
    await raiseLevel(run);
  }
  await adopt();
  await expect(read('disk')).rejects.toThrow('doubtful');
  await api('acceptVolume', { name: 'disk', body: { acceptLoss: false } });
  expect(record('disk').labels).toEqual(FULL_LABELS);
});

it.each([5, 6])('an adoption at level %i protects the snapshot of a backup, and keeps the level', async (level) => {
  const { run, propose, record, takeAsBackup, lose, adopt } = await withDisk(level);
  const { id, name } = await takeAsBackup(backupSnapshotName('disk', 'a'.repeat(16)));
  await propose({ type: 'label', id, labels: FULL_LABELS });
  await lose();
  await adopt();
  expect([record(name).protected, RECOVERED_LABEL in record(name).labels]).toEqual([true, level === 6]);
  expect(run.registry.level).toBe(level);
});

it.each([5, 6])('a volume and its snapshot are backed up and restored at level %i', async (level) => {
  const { run, api, record, read } = await withDisk(level);
  const labels = { ...FULL_LABELS, ...(level === 6 && { [ACCOUNT_LABEL]: 'acme' }) };
  // The simulated backup client expects its volume in the model.
  run.model.addDisk({ ...record('disk'), kind: 'volume', isProtected: false }, []);
  onTestFinished(makeDeterministic());
  const names = ['disk', 'monday'];
  await api('snapshotVolume', { name: 'disk', body: { name: 'monday' } });
  for (const name of names) await api('labelVolume', { name, body: labels });
  if (level === 6) await api('labelVolume', { name: 'disk', body: { [MOUNTED_LABEL]: 'x' } });
  const { id, warnings } = await quietCommand(run, (context) => createBackup({ volume: 'monday', chunkSize }, context));
  expect(String(warnings).includes('not kept as the base')).toBe(level < 6);
  expect(isBackupBase(record('monday'))).toBe(level === 6);
  expect(await quietCommand(run, (context) => createSiteBackup({ chunkSize }, context))).toMatchObject({ ok: true });
  for (const name of names) await api('removeVolume', { name, query: { permanent: true } });
  expect(await quietCommand(run, (context) => restoreSite({ all: true }, context))).toMatchObject({ ok: true });
  const copy = { id, name: 'copy', withSettings: true, account: labels[ACCOUNT_LABEL] };
  await quietCommand(run, (context) => restoreBackup(copy, context));
  for (const name of [...names, 'copy']) expect([record(name).labels, await read(name)], name).toEqual([labels, DATA]);
});

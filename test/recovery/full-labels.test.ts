/** Recoveries, backups and restores of volumes that have 64 labels. */
import { expect, it, onTestFinished } from 'vitest';
import { quietCommand } from '../../chaos/sim/model/backups/commands.ts';
import { makeDeterministic } from '../../chaos/sim/model/backups/determinism.ts';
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

async function withDisk() {
  const node = await setUp();
  await node.api('createVolume', { body: { name: 'disk', size: chunkSize, labels: FULL_LABELS } });
  await node.write('disk');
  return node;
}

it('a recovery marks a volume whose log is missing, and keeps its labels', async () => {
  const { run, api, record, read, lose } = await withDisk();
  await lose(() => run.cluster.faults.store.removeLog(record('disk').id));
  expect(record('disk').labels).toEqual({ ...FULL_LABELS, [DOUBT_LABEL]: LOG_IS_MISSING });
  await api('labelVolume', { name: 'disk', body: { key0: null, other: 'x' } });
  await expect(read('disk')).rejects.toThrow('doubtful');
});

it('an adoption never serves an unfinished import', async () => {
  const { api, record, write, read, beginImport, lose, adopt } = await setUp();
  await beginImport('disk', FULL_LABELS);
  await write('disk');
  await lose();
  await adopt();
  await expect(read('disk')).rejects.toThrow('doubtful');
  await api('acceptVolume', { name: 'disk', body: { acceptLoss: false } });
  expect(record('disk').labels).toEqual(FULL_LABELS);
});

it('an adoption protects the snapshot of a backup', async () => {
  const { propose, record, takeAsBackup, lose, adopt } = await withDisk();
  const { id, name } = await takeAsBackup(backupSnapshotName('disk', 'a'.repeat(16)));
  await propose({ type: 'label', id, labels: FULL_LABELS });
  await lose();
  await adopt();
  expect([record(name).protected, RECOVERED_LABEL in record(name).labels]).toEqual([true, true]);
});

it('a volume and its snapshot are backed up and restored', async () => {
  const { run, api, record, read } = await withDisk();
  const labels = { ...FULL_LABELS, [ACCOUNT_LABEL]: 'acme' };
  // The simulated backup client expects its volume in the model.
  run.model.addDisk({ ...record('disk'), kind: 'volume', isProtected: false }, []);
  onTestFinished(makeDeterministic());
  const names = ['disk', 'monday'];
  await api('snapshotVolume', { name: 'disk', body: { name: 'monday' } });
  for (const name of names) await api('labelVolume', { name, body: labels });
  await api('labelVolume', { name: 'disk', body: { [MOUNTED_LABEL]: 'x' } });
  const { id, warnings } = await quietCommand(run, (context) => createBackup({ volume: 'monday', chunkSize }, context));
  expect(String(warnings)).not.toContain('not kept as the base');
  expect(isBackupBase(record('monday'))).toBe(true);
  expect(await quietCommand(run, (context) => createSiteBackup({ chunkSize }, context))).toMatchObject({ ok: true });
  for (const name of names) await api('removeVolume', { name, query: { permanent: true } });
  expect(await quietCommand(run, (context) => restoreSite({ all: true }, context))).toMatchObject({ ok: true });
  const copy = { id, name: 'copy', withSettings: true, account: labels[ACCOUNT_LABEL] };
  await quietCommand(run, (context) => restoreBackup(copy, context));
  for (const name of [...names, 'copy']) expect([record(name).labels, await read(name)], name).toEqual([labels, DATA]);
});

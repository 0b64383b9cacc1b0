/** This version continues the backups of a release, and takes turns with the previous one on a target. */
import { globSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { previousLauncher } from '../../../chaos/process/released.ts';
import { baseLabelOf } from '../../../src/backup/create/bases.ts';
import { createBackup } from '../../../src/backup/create/create.ts';
import { BACKUP_BASE_LABEL } from '../../../src/base/index.ts';
import { backupsAt, MIB } from '../support/backups.ts';
import { startCluster } from '../support/cluster.ts';
import { LAUNCHER, run } from '../support/processes.ts';
import { unpackRecording } from '../support/recorded.ts';

it('continues and repairs the backups of version 0.4.0, whose chunk names record no size', async () => {
  const cluster = await unpackRecording('0.4.0', 'backed-up');
  await cluster.up();
  const backups = backupsAt(cluster.admin('n1'), join(cluster.directory, 'backups'));
  const { api, path, context, hash, write, roundTrip } = backups;
  // The label of the base snapshot depends on the path of the target, which has moved.
  const [base] = await backups.snapshots('disk');
  const [label, value] = Object.entries(base!.labels).find(([key]) => key.startsWith(BACKUP_BASE_LABEL))!;
  await api('labelVolume', { name: base!.name, body: { [label]: null, [await baseLabelOf(context.target)]: value } });
  const backup = <Result>(...args: string[]) => cluster.json<Result>('backup', ...args, '--from', path);
  const [first] = await backup<{ id: string }[]>('ls');
  await backup('restore', first!.id, 'first-copy');
  expect(await hash('first-copy')).toBe(await hash('disk'));

  truncateSync(globSync(`${path}/chunks/*/*`)[0]!, 100);
  expect(await roundTrip('disk')).toMatchObject({ base: first!.id, readBytes: MIB });
  await write('disk', 0, 4096);
  await roundTrip('disk');
  await backup('rm', first!.id);
  expect(await backup('verify')).toMatchObject({ ok: true, backups: { length: 2 } });
});

it('shares a backup target with the previous release', async () => {
  const released = await previousLauncher();
  const cluster = await startCluster({ nodes: 1 });
  const { path, context, fill, write, hash } = backupsAt(cluster.admin('n1'));
  const environment = { ARCHIPELAGO_SOCKET: cluster.node('n1').adminSocket };
  const commandOf =
    (launcher: string) =>
    async (...args: string[]) => {
      const flags = [args[0] === 'create' ? '--to' : '--from', path, '--json'];
      return JSON.parse(await run(process.execPath, [launcher, 'backup', ...args, ...flags], { environment }));
    };
  const [older, newer] = [commandOf(released), commandOf(LAUNCHER)];
  const expectRestore = async (command: typeof older, id: string) => {
    await command('restore', id, id);
    expect(await hash(id)).toBe(await hash('disk'));
  };

  await fill('disk');
  const first = await older('create', 'disk');
  truncateSync(globSync(`${path}/chunks/*/*`)[0]!, 54_321);
  const repair = await newer('create', 'disk');
  expect(repair).toMatchObject({ base: first.id, readBytes: MIB });
  await expectRestore(older, repair.id);
  expect(await newer('prune')).toMatchObject({ removedChunks: 1, freedBytes: 54_321 });

  for (const mib of [0, 1, 3, 5]) await write('disk', mib * MIB + 8192, 4096);
  const scattered = await newer('create', 'disk');
  expect(scattered).toMatchObject({ base: repair.id, readBytes: 4 * 4096 });
  await write('disk', 0, 4096);
  const inherited = await older('create', 'disk');
  expect(inherited).toMatchObject({ base: scattered.id });
  await expectRestore(newer, inherited.id);

  // The release removes the base and prunes the new uploads just before the pending manifest arrives.
  await write('disk', 0, 4096);
  const { target } = context;
  const overtaken: typeof target.write = async (key, content) => {
    const present: { id: string }[] = key.startsWith('pending/') ? await older('ls') : [];
    if (present.length > 0) await older('rm', ...present.map(({ id }) => id));
    await target.write(key, content);
  };
  const last = await createBackup({ volume: 'disk' }, { ...context, target: { ...target, write: overtaken } });
  await older('prune');
  expect(await older('verify')).toMatchObject({ ok: true, backups: [{ id: last.id }] });
  await expectRestore(older, last.id);
});

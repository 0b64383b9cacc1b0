/** This version and a release take turns on one backup target. */
import { globSync, truncateSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, it } from 'vitest';
import { earlierVersion } from '../../../chaos/process/released.ts';
import { createBackup } from '../../../src/backup/create/create.ts';
import { backupsAt, MIB } from '../support/backups.ts';
import { startCluster } from '../support/cluster.ts';
import { LAUNCHER, run } from '../support/processes.ts';

it.each([4, 5] as const)('shares a backup target with the release of level %i', async (level) => {
  const released = join(await earlierVersion(level), 'bin', basename(LAUNCHER));
  const cluster = await startCluster({ nodes: 1, launcher: join(await earlierVersion(5), 'bin', basename(LAUNCHER)) });
  await cluster.down();
  cluster.launcher = LAUNCHER;
  await cluster.up('--keep-level');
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

  const small = await newer('create', 'disk', '--chunk-size', '64K');
  expect(small).toMatchObject({ base: null, readBytes: expect.toSatisfy((bytes) => bytes >= 6 * MIB) });
  for (const mib of [0, 1, 3, 5]) await write('disk', mib * MIB + 8192, 4096);
  const scattered = await newer('create', 'disk');
  expect(scattered).toMatchObject({ base: small.id, readBytes: 4 * 65_536 });
  expect(scattered.transferredBytes).toBeLessThan(5 * 65_536);
  await write('disk', 0, 4096);
  const inherited = await older('create', 'disk');
  expect(inherited).toMatchObject({ base: scattered.id });
  await expectRestore(newer, inherited.id);

  // The release removes the base and prunes the new uploads just before the pending manifest arrives.
  await write('disk', 0, 4096);
  const { target } = context;
  const overtaken: typeof target.write = async (key, content) => {
    if (key.startsWith('pending/')) await older('rm', ...(await older('ls')).map(({ id }: { id: string }) => id));
    await target.write(key, content);
  };
  const last = await createBackup({ volume: 'disk' }, { ...context, target: { ...target, write: overtaken } });
  expect(await older('prune')).toMatchObject({ removedChunks: 0 });
  expect(await older('verify')).toMatchObject({ ok: true, backups: [{ id: last.id }] });
  await expectRestore(older, last.id);

  // The release cannot read an index, and must keep the chunks that only the index names.
  await cluster.json('cluster', 'upgrade', '--finish');
  await write('disk', 0, 4096);
  const layered = await newer('create', 'disk');
  expect(layered).toMatchObject({ base: last.id, readBytes: 4096 });
  await expect(older('restore', layered.id, 'refused')).rejects.toThrow('version 2');
  expect(await older('rm', last.id)).toMatchObject({ removed: [last.id], removedChunks: 0 });
  await expect(older('prune')).rejects.toThrow('version 2');
  await expectRestore(newer, layered.id);
});

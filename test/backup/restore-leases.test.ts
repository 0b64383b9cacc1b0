/** Removals while a restore runs, and after its death. */
import { spawnSync } from 'node:child_process';
import { readdirSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { removeBackups } from '../../src/backup/prune/remove.ts';
import { withRestoreLease } from '../../src/backup/restore-leases.ts';
import { DirectoryTarget } from '../../src/backup/target/directory-target.ts';
import { plainTarget } from '../../src/backup/target/target.ts';
import { waitFor } from '../support/wait.ts';
import { backUp, contextOf, imageOf, restoresAs, temporaryDirectory } from './support.ts';

const MINUTE_MS = 60_000;
const IN_USE = { code: 'in-use', message: expect.stringContaining('is being restored') };

async function start() {
  const target = plainTarget(new DirectoryTarget(temporaryDirectory()));
  const id = await backUp(plainTarget(new DirectoryTarget(target.name)), imageOf(1));
  return { target, context: contextOf(target), id, leases: join(target.name, 'restoring') };
}

it('keeps a backup until its last restore has ended, also in a target without the directory', async () => {
  const { target, context, id, leases } = await start();
  rmdirSync(leases);
  await withRestoreLease(id, context, async () => {
    await expect(withRestoreLease(id, context, () => Promise.reject(new Error('failed')))).rejects.toThrow('failed');
    const other = await backUp(target, imageOf(2));
    await expect(removeBackups([other, id], context)).rejects.toMatchObject(IN_USE);
    expect(await removeBackups([other, id], context, { skipsInUse: true })).toMatchObject({ removed: [other] });
    expect(await restoresAs(target, id, imageOf(1))).toBe(true);
  });
  expect(await removeBackups([id], context)).toMatchObject({ removed: [id] });
});

it('renews a lease, even after it has expired', async () => {
  const { target, context, id, leases } = await start();
  const clock = new ManualClock();
  await withRestoreLease(id, { ...context, clock }, async () => {
    await removeBackups([], contextOf(target, 31 * MINUTE_MS));
    expect(readdirSync(leases)).toEqual([]);
    clock.advance(MINUTE_MS);
    await waitFor(() => expect(readdirSync(leases)).toHaveLength(1));
  });
});

it('ends the lease of a dead restore at once on its host, and elsewhere when it expires', async () => {
  const { target, context, id, leases } = await start();
  const [, host, , tag] = await withRestoreLease(id, context, async () => readdirSync(leases)[0]!.split('-'));
  const { pid } = spawnSync('true');
  const [local, remote] = [`${id}-${host}-${pid}-${tag}`, `${id}-${'0'.repeat(16)}-${pid}-${tag}`];
  for (const name of [local, remote, 'notes']) writeFileSync(join(leases, name), '');
  await expect(removeBackups([id], contextOf(target, 20 * MINUTE_MS))).rejects.toMatchObject(IN_USE);
  expect(readdirSync(leases)).toEqual([remote, 'notes']);
  await removeBackups([id], contextOf(target, 31 * MINUTE_MS));
  expect(readdirSync(leases)).toEqual(['notes']);
});

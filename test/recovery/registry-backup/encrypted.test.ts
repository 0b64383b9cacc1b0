/** A part of a registry backup that fails its authentication in an encrypted store. */
import { expect, it } from 'vitest';
import { encryptStore, openMemoryStore } from '../../../src/blocker/index.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { packBackup } from '../../../src/recovery/registry-backup/full-backup.ts';
import { findBackups } from '../../../src/recovery/registry-backup/reader.ts';
import { hasPart, readCopies } from '../../../src/recovery/registry-backups.ts';
import { ownedDisk } from '../../registry/harness.ts';

const clusterId = 'a'.repeat(32);
const [INTACT, DAMAGED] = [1, 2].map((set) => ({ set, part: 0 }));

async function openDamagedBackups() {
  const driver = openMemoryStore();
  const { backups } = encryptStore(driver, new MasterKey());
  const origin = { clusterId, incarnation: 0, index: 7, term: 1, savedAt: '2026-01-31T00:00:00.000Z' };
  const bytes = await packBackup(origin, ownedDisk().registry.entries());
  for (const name of [INTACT!, DAMAGED!]) await backups.writePart(name, bytes);
  await driver.backups.writePart(DAMAGED!, (await driver.backups.readPart(DAMAGED!))!.subarray(0, -1));
  return backups;
}

it('is a problem for a recovery, which still finds the other backups', async () => {
  expect(findBackups(await readCopies(await openDamagedBackups()), clusterId)).toMatchObject({
    backups: [{ origin: { index: 7 } }],
    problems: [expect.stringMatching(/0000000000000002.*fails its authentication/)],
  });
});

it('counts as missing for the leader, which then writes a full backup', async () => {
  const backups = await openDamagedBackups();
  expect([await hasPart(backups, INTACT!), await hasPart(backups, DAMAGED!)]).toEqual([true, false]);
});

/** The registry backup in an encrypted store: its size, and a part that fails its authentication. */
import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { creation, RegistryDriver } from '../../../chaos/fixtures/registry.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { startWorkers } from '../../../chaos/sim/workers.ts';
import { silentLog } from '../../../src/base/index.ts';
import { encryptStore, openMemoryStore } from '../../../src/blocker/index.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { packBackup } from '../../../src/recovery/registry-backup/full-backup.ts';
import { findBackups } from '../../../src/recovery/registry-backup/reader.ts';
import {
  RegistryBackupWriter,
  type RegistryBackupWriterOptions,
} from '../../../src/recovery/registry-backup/writer.ts';
import { hasPart, readCopies } from '../../../src/recovery/registry-backups.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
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

it('reports an unauthentic part to a recovery, which still finds the other backups', async () => {
  expect(findBackups(await readCopies(await openDamagedBackups()), clusterId)).toMatchObject({
    backups: [{ origin: { index: 7 } }],
    problems: [expect.stringMatching(/0000000000000002.*fails its authentication/)],
  });
});

it('counts an unauthentic part as missing for the leader, which then writes a full backup', async () => {
  const backups = await openDamagedBackups();
  expect([await hasPart(backups, INTACT!), await hasPart(backups, DAMAGED!)]).toEqual([true, false]);
});

/** Returns the parts of a backup whose secret and label were set before or after its full part was written. */
async function backUp(secret: string, label: string, isInFullPart: boolean) {
  const [driver, clock, { backups }] = [new RegistryDriver(), new ManualClock(), openMemoryStore()];
  const { registry } = driver;
  let appliedIndex = 0;
  registry.onStored((_, index) => {
    appliedIndex = index;
  });
  for (let level = 2; level <= LATEST_LEVEL; level++) driver.apply({ type: 'raiseLevel', level });
  for (let number = 0; number < 400; number++) driver.apply(creation(`disk${number}`));
  const raft = () => ({ readBarrier: async () => undefined, status: () => ({ appliedIndex, term: 1 }) });
  const store = { writePart: backups.writePart, hasPart: async () => true, removeSets: async () => undefined };
  const options = { node: 'n1', clusterId, registry, clock, log: silentLog, raft, store, isEncrypted: true };
  const writer = new RegistryBackupWriter(options as unknown as RegistryBackupWriterOptions);
  startWorkers({ registry, clock }, writer).leaderChanged(true);
  if (!isInFullPart) await writer.save();
  driver.apply({ type: 'setS3Secret', secret, replace: false });
  driver.apply({ type: 'label', id: 1, labels: { guess: label } } as never);
  await writer.save();
  const parts = await readCopies(backups);
  expect(findBackups(parts, clusterId).backups[0]!.entries).toHaveLength([...registry.entries()].length);
  return parts.map(({ bytes }) => Buffer.from(bytes, 'base64').length);
}

it.each([true, false])('has a size that does not depend on a secret (in the full part: %s)', async (isInFullPart) => {
  const [guess, other] = [randomBytes(32).toString('hex'), randomBytes(32).toString('hex')];
  const sizes = await backUp(guess, guess, isInFullPart);
  expect(await backUp(other, guess, isInFullPart)).toEqual(sizes);
  expect(sizes[0], 'volume records are compressed').toBeLessThan(400 * 100);
});

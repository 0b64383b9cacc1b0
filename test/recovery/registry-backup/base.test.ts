/** A recovery stores the state that it starts from. */
import { expect, it, vi } from 'vitest';
import { ArchipelagoError, nextTurn, silentLog } from '../../../src/base/index.ts';
import { type BackupParts, openMemoryStore } from '../../../src/blocker/index.ts';
import { baseSetOf, removeBasesAfterAdoption, storeBase } from '../../../src/recovery/registry-backup/base.ts';
import { packBackup } from '../../../src/recovery/registry-backup/full-backup.ts';
import { findBackups } from '../../../src/recovery/registry-backup/reader.ts';
import { setOf } from '../../../src/recovery/registry-backup/sets.ts';
import { readCopies } from '../../../src/recovery/registry-backups.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { NOON, RegistryHarness } from '../../registry/harness.ts';

const CLUSTER = 'c'.repeat(32);
const originAt = (place: string) => {
  const [incarnation, index, term = 1] = place.split('/').map(Number) as [number, number, number?];
  return { clusterId: CLUSTER, incarnation, index, term, savedAt: NOON };
};

async function localBasesWith(places: Record<number, string>) {
  const { backups } = openMemoryStore();
  for (const [incarnation, place] of Object.entries(places))
    await backups.writePart({ set: baseSetOf(Number(incarnation)), part: 0 }, await packBackup(originAt(place), []));
  return backups;
}

async function originsIn(parts: BackupParts) {
  return findBackups(await readCopies(parts), CLUSTER).backups.map(({ origin }) => origin);
}

it.each([
  ['an older backup', ['1/40'], false, ['1/50']],
  ['a backup of an earlier incarnation', ['0/99'], false, ['1/50', '0/99']],
  ['an older backup and one of a later incarnation', ['1/40', '2/45'], false, ['2/45', '1/50']],
  ['a newer backup', ['1/40', '1/60'], false, ['1/60']],
  ['no backup', [], false, ['1/50']],
  ['older backups and no free space', ['0/9', '1/30', '1/40', '2/45'], true, ['2/45']],
  ['that very backup and no free space', ['1/40', '1/50'], true, ['1/50']],
  ['a backup of a later term and no free space', ['1/40', '1/45/2'], true, ['1/45/2']],
])('state 1/50 is recovered from a store with %s', async (_, before, isFull, after) => {
  const { backups: copies } = openMemoryStore();
  for (const place of before)
    await copies.writePart({ set: setOf(0, place), part: 0 }, await packBackup(originAt(place), []));
  if (isFull) vi.spyOn(copies, 'writePart').mockRejectedValue(new ArchipelagoError('no-space', 'the store is full'));
  // These are left from an adoption on another node, and from an interrupted attempt.
  const local = await localBasesWith({ 1: '0/5', 3: '1/55' });
  await storeBase(copies, local, 3, { origin: originAt('1/50'), entries: [] });
  expect(await originsIn(local)).toEqual(isFull ? [originAt('1/50')] : []);
  expect(await originsIn(copies)).toEqual(after.map(originAt));
});

it('a state whose adoption has not ended keeps the backups of earlier incarnations in a full store', async () => {
  const { backups: copies } = openMemoryStore();
  await copies.writePart({ set: setOf(0, 'a'), part: 0 }, await packBackup(originAt('0/9'), []));
  vi.spyOn(copies, 'writePart').mockRejectedValue(new ArchipelagoError('no-space', 'the store is full'));
  const harness = new RegistryHarness();
  harness.startNode('a');
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  harness.do({ type: 'recover', incarnation: 1 });
  const local = await localBasesWith({ 1: '0/5' });
  await storeBase(copies, local, 2, { origin: originAt('1/50'), entries: [...harness.registry.entries()] });
  expect(await readCopies(copies)).toHaveLength(1);
  expect(await originsIn(local)).toEqual(['1/50', '0/5'].map(originAt));
});

it('a node removes its base when the adoption ends on another node, or at its next start', async () => {
  const harness = new RegistryHarness();
  harness.startNode('a');
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const [running, stopped] = [await localBasesWith({ 1: '0/5' }), await localBasesWith({ 1: '0/5' })];
  removeBasesAfterAdoption(running, harness.registry, silentLog);
  harness.do({ type: 'recover', incarnation: 1 });
  await nextTurn();
  expect(await originsIn(running)).toHaveLength(1);
  harness.do({ type: 'endAdoption' });
  removeBasesAfterAdoption(stopped, harness.registry, silentLog);
  await nextTurn();
  expect([await originsIn(running), await originsIn(stopped)]).toEqual([[], []]);
});

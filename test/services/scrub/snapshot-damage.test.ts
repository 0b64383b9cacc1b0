/** The damage that only the findings of a scrub show. `healed-blocks.long.test.ts` covers the damage record. */
import { expect, it, vi } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { withDamage } from '../../../src/objects/scrub/findings.ts';
import { SCRUB_START } from '../../../src/registry/health/scrub.ts';
import { type DamageEntry, LATEST_LEVEL, type VolumeRecord } from '../../../src/registry/index.ts';
import { snapshotDamage } from '../../../src/services/scrub/snapshot-damage.ts';
import { NOON, RegistryHarness } from '../../registry/harness.ts';

const COPIED = 'a write has copied damaged data to byte 512';

/** A scrub at `level` and `time` finds a problem in the volume `vm`. All volumes and snapshots are dated `NOON`. */
function scrubbed(problem: string, level: number = LATEST_LEVEL, time = NOON) {
  const harness = new RegistryHarness();
  harness.do({ type: 'raiseLevel', level });
  harness.startNode('n1');
  const create = () => {
    const { id } = harness.create('vm');
    harness.acquire(id, 'n1');
    return id;
  };
  const id = create();
  const before = harness.snapshot(id, 'before');
  const run = harness.do({ type: 'beginScrub', startedAt: time, isPeriodic: false });
  const during = harness.snapshot(id, 'during');
  // From level 6, the volume may have had any name when the scrub reached it.
  const subject = level < 6 ? { name: 'vm' } : { name: 'former', volumeId: id };
  const findings = { ...SCRUB_START.findings, damaged: [{ kind: 'volume', ...subject, problem } as const] };
  harness.do({ type: 'finishScrub', run, finishedAt: time, findings });
  const check = (snapshot: VolumeRecord = during) =>
    snapshotDamage(harness.registry, () => Promise.reject(new ArchipelagoError('not-found', 'no page')), snapshot);
  return { harness, id, before, create, check };
}

it.each([2020, 2040])('passes copied damage to the later snapshots of that volume only, also in %d', async (year) => {
  const time = `${year}-01-01T00:00:00.000Z`;
  const { harness, id, before, create, check } = scrubbed(COPIED, LATEST_LEVEL, time);
  expect(await check()).toMatchObject({ problem: COPIED, damagedBlocks: [] });
  expect(await check(before)).toMatchObject({ problem: null });
  harness.do({ type: 'rename', id, name: 'renamed' });
  expect(await check(harness.snapshot(id, 'after'))).toMatchObject({ problem: COPIED });
  expect(await check(harness.snapshot(create(), 'other'))).toMatchObject({ problem: null });

  const older = scrubbed(COPIED, 5, time);
  expect(older.harness.registry.scrub().last).not.toHaveProperty('nextVolumeId');
  expect(await older.check()).toMatchObject({ problem: COPIED });
});

it('leaves other findings to the damage record, which shows their healing', async () => {
  expect(await scrubbed('bad block').check()).toMatchObject({ problem: null });
});

it.each([
  { flood: 'bad block', own: /copied damaged/, other: /^null$/ },
  { flood: COPIED, own: /more damage than/, other: /more damage than/ },
])('marks damage after more findings than a scrub can list: $flood', async ({ flood, own, other }) => {
  const { harness, id, check } = scrubbed('');
  const intact = harness.create('intact').id;
  harness.acquire(intact, 'n1');
  const run = harness.do({ type: 'beginScrub', startedAt: NOON, isPeriodic: false });
  const names = [1000, 100, 1].flatMap((length) => Array(45).fill('x'.repeat(length)));
  const findings = [
    ...names.map((name) => ({ kind: 'volume' as const, name, problem: flood })),
    { kind: 'volume' as const, name: 'vm', problem: COPIED, volumeId: id },
    { kind: 'object' as const, name: '/', problem: '' },
  ].reduce(withDamage, SCRUB_START.findings);
  harness.do({ type: 'finishScrub', run, finishedAt: NOON, findings });
  expect(`${(await check(harness.snapshot(id, 'after'))).problem}`).toMatch(own);
  expect(`${(await check(harness.snapshot(intact, 'other'))).problem}`).toMatch(other);
});

it('refuses findings with volume ids below level 6, which the previous version could not read', () => {
  const { harness, id } = scrubbed('', 5);
  const run = harness.do({ type: 'beginScrub', startedAt: NOON, isPeriodic: false });
  const findings = withDamage(SCRUB_START.findings, { kind: 'volume', name: 'vm', problem: '', volumeId: id });
  expect(() => harness.do({ type: 'recordScrub', run, progress: { ...SCRUB_START, findings }, error: null })).toThrow(
    /level/,
  );
  expect(() => harness.do({ type: 'finishScrub', run, finishedAt: NOON, findings })).toThrow(/level/);
});

it('reports a missing map page as damage, not as a missing route', async () => {
  const { harness, check } = scrubbed('');
  vi.spyOn(harness.registry, 'damageEntries').mockReturnValue([{ isHealed: true } as DamageEntry]);
  await expect(check()).rejects.toMatchObject({ code: 'corrupt' });
});

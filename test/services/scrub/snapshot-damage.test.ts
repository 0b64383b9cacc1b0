/** The damage that only the findings of a scrub show. `healed-blocks.system.test.ts` covers the damage record. */
import { expect, it } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { NO_SCRUB, SCRUB_START } from '../../../src/registry/health/scrub.ts';
import type { DamageEntry, VolumeRecord } from '../../../src/registry/index.ts';
import { snapshotDamage } from '../../../src/services/scrub/snapshot-damage.ts';

const day = (number: number) => `2026-01-0${number}T00:00:00.000Z`;
const COPIED = 'a write has copied damaged data to byte 512';

function check(problem: string, entries: DamageEntry[] | null, { volumeDay = 1, snapshotDay = 6 } = {}) {
  const findings = { ...SCRUB_START.findings, damaged: [{ kind: 'volume', name: 'vm', problem } as const] };
  const registry = {
    damageEntries: () => entries,
    scrub: () => ({ ...NO_SCRUB, last: { run: 1, startedAt: day(3), finishedAt: day(4), findings } }),
    byId: () => ({ name: 'vm', createdAt: day(volumeDay) }) as VolumeRecord,
  };
  const snapshot = { kind: 'snapshot', name: 'vm@1', originId: 1, createdAt: day(snapshotDay) } as VolumeRecord;
  return snapshotDamage(registry, () => Promise.reject(new ArchipelagoError('not-found', 'no page')), snapshot);
}

it('passes copied damage to the later snapshots of that volume only', async () => {
  expect(await check(COPIED, [])).toMatchObject({ problem: COPIED, damagedBlocks: [] });
  expect(await check(COPIED, [], { snapshotDay: 2 })).toMatchObject({ problem: null });
  expect(await check(COPIED, [], { volumeDay: 5 })).toMatchObject({ problem: null });
});

it('uses other findings only without a damage record, which shows their healing', async () => {
  expect(await check('bad block', null)).toMatchObject({ problem: 'bad block', damagedBlocks: null });
  expect(await check('bad block', [])).toMatchObject({ problem: null });
});

it('reports a missing map page as damage, not as a missing route', async () => {
  await expect(check('', [{ isHealed: true } as DamageEntry])).rejects.toMatchObject({ code: 'corrupt' });
});

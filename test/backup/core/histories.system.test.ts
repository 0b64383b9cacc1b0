/**
 * In random histories of restores, promotions and clean-ups, each real run does what its dry run has reported, and
 * deletes no last copy without consent. Planted mistakes show that the histories would notice.
 */
import { afterEach, expect, it, vi } from 'vitest';
import { IS_LONG_TIER } from '../../support/long-only.ts';
import { runObjectHistory } from './object-histories.ts';
import { DIFFERENCE, LOSS, runVolumeHistory, type Tally } from './volume-histories.ts';

const VOLUME_HISTORIES = IS_LONG_TIER ? 10_000 : 100;
const OBJECT_HISTORIES = IS_LONG_TIER ? 300 : 10;
const TIMEOUT_MS = IS_LONG_TIER ? 1_800_000 : 120_000;

const planted = vi.hoisted(() => ({ mistake: '' }));

vi.mock(import('../../../src/backup/core/cleanup-plan.ts'), async (original) => {
  const real = await original();
  const planCleanup: typeof real.planCleanup = (facts, request) => {
    const volumes = facts.volumes.map((volume) => ({
      ...volume,
      ...(planted.mistake === 'assumes a successor' && { hasSuccessor: true }),
      ...(planted.mistake === 'ignores writes' && { versions: volume.witnesses.map(({ version }) => version) }),
    }));
    return real.planCleanup({ ...facts, volumes }, request);
  };
  return { ...real, planCleanup };
});

vi.mock(import('../../../src/backup/core/promotion-plan.ts'), async (original) => {
  const real = await original();
  const planPromotion: typeof real.planPromotion = (facts) => {
    if (planted.mistake !== 'overlooks clients') return real.planPromotion(facts);
    const replicas = facts.replicas.map((replica) => ({
      ...replica,
      replaced: replica.replaced.map((old) => ({ ...old, obstacle: null })),
    }));
    return real.planPromotion({ ...facts, replicas });
  };
  return { ...real, planPromotion };
});

vi.mock(import('../../../src/backup/core/object-plan.ts'), async (original) => {
  const real = await original();
  const findDoomedVersions: typeof real.findDoomedVersions = (present, backedUp) =>
    planted.mistake === 'overwrites unchecked' && backedUp.length > 0 ? [] : real.findDoomedVersions(present, backedUp);
  return { ...real, findDoomedVersions };
});

afterEach(() => {
  planted.mistake = '';
});

async function runHistories(run: typeof runVolumeHistory, count: number): Promise<Tally> {
  const tally = {};
  for (let seed = 1; seed <= count; seed++) await run(seed, tally);
  return tally;
}

it('executes the plans for volumes, and deletes no last copy', { timeout: TIMEOUT_MS }, async () => {
  const tally = await runHistories(runVolumeHistory, VOLUME_HISTORIES);
  const origins = ['replaced', 'restored', ...(IS_LONG_TIER ? ['superseded', 'drill', 'replica'] : [])];
  expect(Object.keys(tally)).toEqual(
    expect.arrayContaining([
      ...origins.flatMap((origin) => [`clean-up ${origin} removed`, `clean-up ${origin} spared`]),
      ...['clean-up refused', 'promotion conflict', 'promotion restored, replacing'],
      ...['restore conflict', 'restore present', 'restore planned, replacing'],
    ]),
  );
});

it('spares a replica whose volume was promoted from an earlier backup', () => runVolumeHistory(1829, {}));

it('executes the plans for objects, and deletes no last copy', { timeout: TIMEOUT_MS }, async () => {
  const tally = await runHistories(runObjectHistory, OBJECT_HISTORIES);
  expect(Object.values(tally).filter((count) => count > 0)).toHaveLength(3);
});

it.each([
  ['assumes a successor', LOSS, runVolumeHistory],
  ['ignores writes', LOSS, runVolumeHistory],
  ['overlooks clients', DIFFERENCE, runVolumeHistory],
  ['overwrites unchecked', LOSS, runObjectHistory],
])('finds a planner that %s', { timeout: TIMEOUT_MS }, async (mistake, violation, run) => {
  planted.mistake = mistake;
  await expect(runHistories(run, 300)).rejects.toThrow(violation);
});

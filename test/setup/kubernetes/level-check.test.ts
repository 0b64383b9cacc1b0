/** The chart's hook refuses a level that the image cannot serve, before any pod is replaced. */
import { expect, it } from 'vitest';
import { FLOOR_LEVEL, LATEST_LEVEL } from '../../../src/registry/index.ts';
import { checkLevelOfBackup, checkLevelOfNode } from '../../../src/setup/kubernetes/level-check.ts';

const nodeAt = (level: number, isReady = true) =>
  ({
    checkReady: () => (isReady ? Promise.resolve() : Promise.reject(new Error('no lease'))),
    request: async () => ({ level, quorum: isReady }),
  }) as never;

const CHECKS = [
  ['node', (level: number) => checkLevelOfNode(nodeAt(level))],
  ['registry backup', (level: number) => checkLevelOfBackup(async () => level)],
] as const;

it.each(CHECKS)('accepts the levels from the floor to the latest, by the %s', async (_, check) => {
  await check(FLOOR_LEVEL);
  await check(LATEST_LEVEL);
  await expect(check(LATEST_LEVEL + 1)).rejects.toThrow(`supports only level ${LATEST_LEVEL}`);
});

it.each(CHECKS)('refuses a rolling upgrade below the floor by the %s, and names both ways on', async (_, check) => {
  await expect(check(FLOOR_LEVEL - 1)).rejects.toMatchObject({
    message: expect.stringMatching(/is at feature level 6, but a rolling upgrade .* needs level 7/),
    hint: expect.stringMatching(/--finish.*--no-hooks/),
  });
});

it('leaves the decision to the backup if a node below the floor does not serve', async () => {
  expect(await checkLevelOfNode(nodeAt(1, false))).toBe(false);
});

/** Whatever may roll a volume back in place changes `resets`, which a reconnecting guest's node compares. */
import { expect, it } from 'vitest';
import { levelOf } from '../../../src/registry/commands.ts';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { epoch, GIB, id, MIB, RegistryHarness } from '../harness.ts';

const DISK = id(1);

function atLevel(level: number = LATEST_LEVEL): RegistryHarness {
  const harness = new RegistryHarness();
  harness.startNode('a', { version: versionOf(level) });
  harness.do({ type: 'raiseLevel', level });
  harness.create('disk');
  return harness;
}

const ROLLBACKS = {
  'a shrink': (harness) => harness.resize(DISK, MIB, true),
  'an accepted loss': (harness) => harness.do({ type: 'forgetLog', id: DISK, epoch: epoch(0) }),
  'a recovery': (harness) => harness.do({ type: 'recover', incarnation: 1 }),
} satisfies Record<string, (harness: RegistryHarness) => unknown>;

it.each(Object.entries(ROLLBACKS))('%s is a reset, from level 8', (_, rollBack) => {
  const [previous, current] = [atLevel(7), atLevel()];
  for (const harness of [previous, current]) rollBack(harness);
  expect(previous.volume(DISK)).not.toHaveProperty('resets');
  expect(previous.volume(DISK)).not.toHaveProperty('disconnected');
  expect(current.volume(DISK).resets).toBeGreaterThan(0);
});

it('a growth, and a shrink that keeps its clients, are none', () => {
  const harness = atLevel();
  harness.resize(DISK, 4 * GIB);
  const forced = {
    type: 'resize',
    id: DISK,
    epoch: epoch(0),
    sizeBytes: MIB,
    shrink: true,
    keepsClients: true,
  } as const;
  expect(levelOf(forced)).toBe(8);
  expect(harness.do(forced)).not.toHaveProperty('resets');
});

it('an accepted loss disconnects the clients', () => {
  expect(ROLLBACKS['an accepted loss'](atLevel()).disconnected).toEqual({ count: 1, client: null });
});

it('a recovery and its adoption repeat no count of the lost history', () => {
  const [lost, recovered] = [atLevel(), atLevel()];
  const backedUp = lost.create('later');
  for (const volume of [DISK, backedUp.id]) for (const size of [2 * MIB, MIB]) lost.resize(volume, size, true);
  recovered.do({ type: 'recover', incarnation: 1 });
  recovered.do({ type: 'adopt', volume: backedUp });
  for (const volume of [DISK, backedUp.id])
    expect(recovered.volume(volume).resets).toBeGreaterThan(lost.volume(volume).resets!);
});

/** Counters and lists at their limits. `replayable.system.test.ts` searches for further cases. */
import { expect, it } from 'vitest';
import { identifyAccounts } from '../../../src/services/accounts/identities.ts';
import { entriesOf, id, life, NOON, ownedDisk } from '../harness.ts';

const MAX = Number.MAX_SAFE_INTEGER;

function atLevel(level: number) {
  const harness = ownedDisk();
  harness.do({ type: 'raiseLevel', level });
  return harness;
}

it.each([5, 6])('the totals of GC saturate at level %i', (level) => {
  const harness = atLevel(level);
  const result = { finishedAt: NOON, freedObjects: 1, freedBytes: MAX - 1 };
  for (const cycle of [1, 2]) {
    harness.do({ type: 'beginCollection', node: 'a', livenessEpoch: life(1), startedAt: NOON });
    harness.do({ type: 'finishCollection', cycle, error: null, ...result });
  }
  harness.do({ type: 'finishRemovals', ids: [], outcome: 'complete', node: 'a', startedAt: NOON, ...result });
  expect(harness.reload().collection().totals).toEqual({ cycles: 3, freedObjects: 3, freedBytes: MAX });
});

it('a command that would store an invalid record is refused only from level 6 on', () => {
  const harness = atLevel(5);
  harness.do({ type: 'advanceTrashClock', clockMs: MAX });
  const target = { id: id(1), epoch: harness.volume(id(1)).epoch };
  const trash = { type: 'trash', ...target, isDrained: true, removedAt: NOON, retentionMs: 1, blocks: 0 } as const;
  expect(() => harness.apply(trash)).toThrow('malformed');
  harness.do({ type: 'raiseLevel', level: 6 });
  harness.refuse(trash, 'internal', /'trash', which would have stored an invalid record/);
  expect(entriesOf(harness.registry)).toEqual(entriesOf(harness.reload()));
});

it('a site backup identifies more accounts than fit into one command', async () => {
  const harness = atLevel(5);
  const names = Array.from({ length: 700 }, (_, number) => String(number).padStart(64, 'a'));
  const cluster = { registry: harness.registry, propose: harness.do.bind(harness), barrier: () => undefined };
  await identifyAccounts(cluster as never, names);
  expect(harness.registry.accounts()).toHaveLength(700);
});

/** A command has sealed the log of a slow owner, and has then failed to end its ownership. */
import { expect, test } from 'vitest';
import { HistoryScript } from '../../chaos/sim/ownership/history-script.ts';
import { sealLogs, sealOfAllOwners } from '../../src/volume/index.ts';

test('an owner with a lease gives up a sealed volume at its next mark, and no I/O fails', async () => {
  const script = new HistoryScript({ bug: null, fence: 'guard', merges: false });
  await script.begin();
  script.cluster.raiseLevel();
  await script.leave('b');
  // The next ownership starts with no hot region.
  await script.settle(script.node('a').volumes.release(script.volume.id));
  await script.read('a');
  const { epoch } = script.volume;
  await script.settle(sealLogs(script.node('c').store, sealOfAllOwners(script.volume)));
  await script.settle(Promise.all([script.submit('a', 1), script.submit('a', 2, { block: 1 })]));
  await script.flush('a');
  expect(script.volume.epoch).toBe(epoch + 1);
  await script.end();
});

/** The file driver on a simulated disk: the store contract, deterministic replay, and a few clean seeds. */
import { describe, expect, it } from 'vitest';
import { FileCalls } from '../../../chaos/sim/file/calls.ts';
import { FileDisk } from '../../../chaos/sim/file/disk.ts';
import { scenarioOf } from '../../../chaos/sim/scenarios.ts';
import { itRunsClean, seedRange } from '../../chaos/seeds.ts';
import { blockStoreContract } from '../../contract/block-store.ts';
import type { StoreUnderTest } from '../../contract/store-support.ts';
import { openFiles } from '../support.ts';

const scenario = scenarioOf('file');

/** Two daemons on one host, whose calls complete without explicit steps. */
async function openTwice(): Promise<StoreUnderTest> {
  const disk = new FileDisk();
  const processes = [new FileCalls(disk, 1), new FileCalls(disk, 2)] as const;
  let open = true;
  const goOn = () => {
    for (const calls of processes) for (let count = 0; count < 64 && calls.step(); count++);
    if (open) setImmediate(goOn);
  };
  goOn();
  const [first, second] = await Promise.all(processes.map((files) => openFiles('/disk/store', { files })));
  if (first === undefined || second === undefined) throw new Error('two stores were opened');
  return {
    first,
    second,
    async end() {
      await Promise.all([first.close(), second.close()]);
      open = false;
    },
  };
}

blockStoreContract('file, simulated disk', openTwice, { guardsObjects: false });

describe('simulation runs of the file driver', () => {
  it('replay identically from their seed', async () => {
    const first = await scenario.run(3, null);
    expect(await scenario.run(3, null)).toEqual(first);
    expect(first.totals.events).toBeGreaterThan(500);
  });

  itRunsClean(scenario, seedRange(1, 5));
  // These run the store as a data process does.
  itRunsClean(scenario, seedRange(3000, 6));
});

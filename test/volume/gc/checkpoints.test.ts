/** The checkpoint before a GC cycle, interrupted at each of its store operations. */
import { describe, expect, it } from 'vitest';
import { HistoryScript } from '../../../chaos/sim/ownership/history-script.ts';

const TIMEOUT_MS = 8000;
const BLOCKS = [0, 1, 2, 3];

/** Node a owns a volume that has dropped block 0 of its snapshot. */
async function withDroppedBlock(): Promise<HistoryScript> {
  const script = new HistoryScript({ bug: null, fence: 'guard', merges: false });
  await script.begin();
  for (const block of [0, 1]) await script.write('a', 1 + block, { block });
  await script.settle(script.snapshot('a', 'before'));
  await script.settle(script.trim('a', 0));
  await script.write('a', 3, { block: 2 });
  return script;
}

const checkpoint = (script: HistoryScript) => script.node('a').volumes.checkpointForGc(TIMEOUT_MS);

/** Each leaves node b as the owner. */
const INTERRUPTIONS: Record<string, (script: HistoryScript) => Promise<unknown>> = {
  async crash(script) {
    script.kill('a');
    await script.own('b');
  },
  async takeover(script) {
    await script.takeover('a', 'b');
    await script.write('b', 10, { block: 2 });
    await script.land('a');
  },
  async handover(script) {
    const handover = script.handOver('a', 'b');
    await script.rest();
    await script.land('a');
    await script.settle(handover);
  },
};

describe('the checkpoint before a GC cycle', () => {
  it.each(Object.entries(INTERRUPTIONS))('loses no write in a %s', async (_, interrupt) => {
    for (let landed = 0; ; landed++) {
      const script = await withDroppedBlock();
      const { store } = script.node('a');
      script.hold('a');
      void checkpoint(script);
      await script.rest();
      for (let step = 0; step < landed; step++) {
        store.land();
        script.hold('a');
        await script.rest();
      }
      if (store.heldOperations === 0) return expect(landed).toBeGreaterThan(2);
      store.holding = 0;
      await interrupt(script);
      await script.write('b', 11, { block: 3 });
      await script.flush('b');
      // The next owner reads the map from the store.
      script.kill('b');
      await script.own('c');
      await script.attach('c');
      for (const block of BLOCKS) await script.read('c', { block });
      await script.end();
      expect(script.cluster.internalErrors).toEqual([]);
    }
  });

  it('ends at its timeout while the store stalls, lets I/O continue, and is not repeated', async () => {
    const script = await withDroppedBlock();
    const { store } = script.node('a');
    script.hold('a', 1);
    for (const _ of [1, 2]) await script.settle(script.node('a').volumes.checkpointForGc(100));
    expect(store.heldOperations).toBe(1);
    await script.write('a', 4, { block: 2 });
    await script.land('a');
    script.hold('a');
    await script.settle(checkpoint(script));
    expect(store.heldOperations).toBe(0);
  });
});

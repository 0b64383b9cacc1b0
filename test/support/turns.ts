import { nextTurn } from '../../src/base/index.ts';

/** Returns by how much `count` has grown in each event loop iteration of `work`. */
export async function countsPerTurn(count: () => number, work: () => Promise<unknown>): Promise<number[]> {
  const counts: number[] = [];
  let isOver = false;
  const sample = async () => {
    while (!isOver) {
      const before = count();
      await nextTurn();
      counts.push(count() - before);
    }
  };
  const sampled = sample();
  await work().finally(() => {
    isOver = true;
  });
  await sampled;
  return counts;
}

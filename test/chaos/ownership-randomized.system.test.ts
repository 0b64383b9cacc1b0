/** Randomized runs of the ownership scenario: a few seeds pass, and a run is reproducible. */
import { describe, expect, it } from 'vitest';
import { isLinearizable, type Operation } from '../../chaos/checkers/linearizability.ts';
import { OwnershipSimulation } from '../../chaos/sim/ownership/randomized/simulation.ts';

const CLEAN_SEEDS = [101, 102, 103, 104];

describe('a randomized run', () => {
  it.each(CLEAN_SEEDS)('passes with seed %i', async (seed) => {
    const report = await new OwnershipSimulation(seed, null).run();
    expect(report.acknowledgedWrites).toBeGreaterThan(0);
  });

  it('is determined by its seed', async () => {
    const [one, other] = [
      await new OwnershipSimulation(101, null).run(),
      await new OwnershipSimulation(101, null).run(),
    ];
    expect(one).toEqual(other);
  });
});

describe('a write that may be repeated until it is acknowledged', () => {
  const history = (repeatedUntil: number): Operation[] => [
    { id: 1, kind: 'write', key: 'k', value: 'a', call: 1, return: 10 },
    { id: 2, kind: 'read', key: 'k', value: 'a', call: 2, return: 3 },
    { id: 3, kind: 'write', key: 'k', value: 'b', call: 4, return: 5 },
    { id: 4, kind: 'write', key: 'k', value: 'a', call: 6, return: repeatedUntil, optional: true },
    { id: 5, kind: 'read', key: 'k', value: 'b', call: 7, return: 8 },
  ];

  it('may take effect once more before its acknowledgement, but need not', () => {
    expect(isLinearizable(history(10))).toBe(true);
    expect(isLinearizable([...history(10), { id: 6, kind: 'read', key: 'k', value: 'a', call: 9, return: 12 }])).toBe(
      true,
    );
  });

  it('does not take effect again after its acknowledgement', () => {
    const reads: Operation[] = [
      { id: 6, kind: 'read', key: 'k', value: 'b', call: 11, return: 12 },
      { id: 7, kind: 'read', key: 'k', value: 'a', call: 13, return: 14 },
    ];
    expect(isLinearizable([...history(10), ...reads])).toBe(false);
    expect(isLinearizable([...history(15), ...reads])).toBe(true);
  });
});

/** The admission of a first copy, and the delay after a failure. */
import { expect, it } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { type Failure, failureOf, mayRetry } from '../../../src/services/standby/follower/failures.ts';
import { LocalCopies } from '../../../src/services/standby/follower/local-copies.ts';
import type { Group } from '../../../src/services/standby/follower/plan.ts';
import { admit } from '../../../src/services/standby/follower/space.ts';
import { formatLag } from '../../../src/terminal/times.ts';

const MIB = 1024 ** 2;
const clock = { nowMs: () => 0, wallMs: () => 0 } as never;

const groupOf = (id: string, ...sizes: number[]) =>
  sizes.map((size, place) => ({
    header: { id, volumeId: `${place}`, dataBytes: size * MIB, blockSize: MIB },
    description: { id: `${place}`, name: 'big', image: null, ancestorIds: [], restoredFrom: null },
  })) as unknown as Group;

/** The other groups have 100 MiB of data. Returns the refusal. */
function refusalOf(group: Group, availableMib: number | null, inFlightMib = 0) {
  const request = async (method: string) => (method === 'measureStore' ? availableMib && availableMib * MIB : []);
  const demand = { classNames: [], dataBytes: new Map([['default', 140 * MIB]]), reserve: () => inFlightMib * MIB };
  return admit(group, new LocalCopies(request as never), demand, { request, clusterId: 'here' } as never).catch(
    (error: Error) => error,
  );
}

it('admits a whole group only if it leaves space for the others', async () => {
  const group = groupOf('a', 15, 25);
  for (const available of [50, null]) expect(await refusalOf(group, available)).toBeUndefined();
  expect(await refusalOf(group, 50, 1)).toMatchObject({ code: 'no-space' });
  const refusal = await refusalOf(group, 49);
  expect(refusal?.message).toBe(
    "the standby's store is full: it has 49M available, but the first copy needs 40M, and the other volumes 10M",
  );
  const failure = failureOf(refusal, group, undefined, { clock, availableBytes: 49 * MIB });
  expect([49, 50].map((available) => mayRetry(failure, group, 0, available * MIB))).toEqual([false, true]);
});

it('checks the space of each class, and of the default one for a class that is missing', async () => {
  const available: Record<string, number> = { default: 10 * MIB, cold: 40 * MIB };
  const request = async (method: string, { className }: { className: string }) =>
    method === 'measureStore' ? available[className] : [];
  const demand = {
    classNames: ['cold'],
    dataBytes: new Map([
      ['default', 10 * MIB],
      ['cold', 40 * MIB],
    ]),
    reserve: () => 0,
  };
  const admitted = (sizes: number[], classes: (string | undefined)[]) => {
    const group = groupOf('a', ...sizes);
    for (const [place, { description }] of group.entries()) Object.assign(description, { class: classes[place] });
    return admit(group, new LocalCopies(request as never), demand, { request, clusterId: 'here' } as never);
  };
  await admitted([10, 40], [undefined, 'cold']);
  await expect(admitted([10, 41], [undefined, 'cold'])).rejects.toThrow("the class 'cold' has 40M available");
  await expect(admitted([11], ['far'])).rejects.toThrow('it has 10M available');
});

it.each([
  ['io-error', [5, 10, 20], 900, false],
  ['corrupt', [300, 600, 1200], 3600, true],
  ['no-space', [300, 600, 1200], 3600, false],
] as const)('doubles the delay after %s', (code, first, longest, endsWithBackup) => {
  const failures: Failure[] = [];
  const options = { clock, availableBytes: 8 * MIB };
  while (failures.length < 2000)
    failures.push(failureOf(new ArchipelagoError(code, 'failed'), groupOf('a', 1), failures.at(-1), options));
  expect([0, 1, 2, -1].map((place) => failures.at(place)!.retryMs / 1000)).toEqual([...first, longest]);
  expect(mayRetry(failures[0], groupOf('b', 1), 0, 8 * MIB)).toBe(endsWithBackup);
  expect(mayRetry(failures[0], groupOf('a', 1), 0, 11 * MIB)).toBe(code === 'no-space');
});

it('prints a long lag in hours or days', () => {
  const lags = [119, 120, 7140, 7199, 19_200, 2881 * 60, 50 * 3600].map(formatLag);
  expect(lags).toEqual(['119 s', '2 min', '119 min', '2 h', '5 h 20 min', '2 days', '2 days 2 h']);
});

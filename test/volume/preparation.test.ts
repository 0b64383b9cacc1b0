import { expect, test } from 'vitest';
import type { Epoch, Generation, VolumeId } from '../../src/base/index.ts';
import { Preparation } from '../../src/volume/preparation.ts';
import { cluster, ownedByA, volumeAt } from './ownership-support.ts';

const message = (attempt: number, idCount: number, epoch = 7) => ({
  volume: 1 as VolumeId,
  epoch: epoch as Epoch,
  attempt,
  idCount,
});
const name = (index: number) => ({ generation: 3 as Generation, index });

test('ids are accepted only in order and within one attempt', () => {
  const preparation = new Preparation(message(2, 0), {});
  expect(preparation.add(message(2, 0), [name(1), name(2)])).toBe(true);
  // From an abandoned attempt, from another epoch, duplicated, and after a gap.
  for (const other of [message(1, 2), message(2, 2, 6), message(2, 0), message(2, 3)])
    expect(preparation.add(other, [name(9)])).toBe(false);
  expect(preparation.add(message(2, 2), [name(2), name(3)])).toBe(true);
  expect([...preparation.names].map(({ index }) => index)).toEqual([1, 2, 3]);
  preparation.end();
  expect(preparation.add(message(2, 4), [])).toBe(false);
});

test('the store holds the received objects until they are synced or the attempt is dropped', () => {
  const held = new Set<number>();
  const hold = (names: Iterable<{ readonly index: number }>) => {
    const its = Array.from(names, ({ index }) => index);
    for (const index of its) held.add(index);
    const release = () => {
      for (const index of its) held.delete(index);
    };
    return { isComplete: true, release };
  };
  const given = new Preparation(message(1, 0), { hold });
  given.add(message(1, 0), [name(1)]);
  given.add(message(1, 1), [name(2)]);
  const adopted: (() => void)[] = [];
  given.adoptInto({ adoptUnsynced: (_names, letGo) => void adopted.push(letGo as () => void) });
  given.drop();
  expect([...held]).toEqual([1, 2]);
  adopted[0]?.();
  expect([...held]).toEqual([]);

  const aborted = new Preparation(message(2, 0), { hold });
  aborted.add(message(2, 0), [name(3)]);
  expect([...held]).toEqual([3]);
  aborted.drop();
  expect([...held]).toEqual([]);
});

test('a later attempt, or one for a later epoch, replaces an earlier one', () => {
  const preparation = new Preparation(message(2, 0), {});
  expect([message(1, 0), message(2, 0), message(9, 0, 6)].map((other) => preparation.isOlderThan(other))).toEqual([
    false,
    false,
    false,
  ]);
  expect([message(3, 0), message(1, 0, 8)].map((other) => preparation.isOlderThan(other))).toEqual([true, true]);
});

test('the final message is accepted only if no earlier one is missing', async () => {
  await ownedByA();
  const { preparations, record } = volumeAt('b');
  const of = (idCount: number) => ({ ...message(1, idCount, record.epoch + 1), volume: record.id });
  expect(await cluster.until(preparations.prepare(of(0), [], record))).toBe(true);
  expect(await preparations.prepare(of(0), [name(1), name(2)], record)).toBe(true);
  expect(preparations.finish(of(1), [])).toBeNull();
  expect([...(preparations.finish(of(2), [name(3)])?.names ?? [])].map(({ index }) => index)).toEqual([1, 2, 3]);
});

test('a late message from an abandoned attempt changes nothing', async () => {
  await ownedByA();
  const { preparations, record } = volumeAt('b');
  const of = (attempt: number, idCount: number) => ({
    ...message(attempt, idCount, record.epoch + 1),
    volume: record.id,
  });
  expect(await cluster.until(preparations.prepare(of(2, 0), [], record))).toBe(true);
  expect(await cluster.until(preparations.prepare(of(1, 0), [], record))).toBe(false);
  expect(preparations.finish(of(2, 0), [name(1)])).not.toBeNull();
});

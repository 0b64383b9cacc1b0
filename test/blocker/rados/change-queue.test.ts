/** Which changes of a block object share a RADOS operation, and what each of them reports. */
import { constants } from 'node:os';
import { setImmediate as turn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { GUARD, REMOVE, STAMP, WRITE, ZERO } from '../../../src/blocker/rados/binding.ts';
import { type Change, ChangeQueue } from '../../../src/blocker/rados/change-queue.ts';
import { STALE } from '../../../src/blocker/rados/errors.ts';

const MIB = 1 << 20;

/** A change is identified by its offset. */
function openQueue(onResult: (offset: number) => void = () => undefined) {
  const inFlight: (readonly Change[])[] = [];
  const results: [offset: number, result: number][] = [];
  const streams: boolean[] = [];
  const queue = new ChangeQueue({
    send(changes, isStream) {
      inFlight.push(changes);
      streams.push(isStream);
    },
    changed({ offset }, result) {
      results.push([offset, result]);
      onResult(offset);
    },
  });
  const add = (offset: number, step = WRITE, length = 4096) =>
    queue.add({
      steps: GUARD | step,
      offset,
      length,
      data: step === WRITE ? [] : null,
      waiter: { storeDone: () => undefined },
    });
  /** Completes the oldest operation in flight, and returns its changes. */
  const complete = async (result = 0) => {
    await turn();
    const changes = inFlight.shift()!;
    queue.completed(changes, result);
    return changes.map(({ offset }) => offset);
  };
  return { add, complete, inFlight, results, streams };
}

describe('the changes of a block object on Ceph', () => {
  it('keeps to one librados client while a change is in flight', async () => {
    const { add, complete, streams } = openQueue();
    for (const steps of [
      [WRITE, ZERO],
      [ZERO, WRITE],
    ]) {
      for (const step of steps) add(0, step, MIB);
      await complete();
      await complete();
    }
    expect(streams).toEqual([true, true, false, false]);
  });

  it('joins the writes of one turn, and those that wait for an operation', async () => {
    const { add, complete, results } = openQueue();
    add(1);
    await Promise.resolve();
    add(2);
    for (const offset of [3, 4, 5]) {
      await turn();
      add(offset);
    }
    expect(results).toEqual([]);
    expect(await complete()).toEqual([1, 2]);
    expect(results.flat()).toEqual([1, 0, 2, 0]);
    expect(await complete()).toEqual([3, 4, 5]);
    add(6);
    expect(await complete()).toEqual([6]);
  });

  it('joins no write across a zero, a fence, a removal or an empty write', async () => {
    const { add, complete } = openQueue();
    for (const [offset, step] of [WRITE, WRITE, ZERO, WRITE, STAMP, REMOVE, WRITE].entries()) add(offset, step);
    add(7, WRITE, 0);
    for (const offsets of [[0, 1], [2], [3], [4], [5], [6], [7]]) expect(await complete()).toEqual(offsets);
  });

  it('limits the writes and the bytes of an operation', async () => {
    const { add, complete } = openQueue();
    for (let offset = 0; offset < 65; offset++) add(offset);
    for (let offset = 65; offset < 74; offset++) add(offset, WRITE, MIB / 2);
    expect(await complete()).toHaveLength(64);
    expect(await complete()).toHaveLength(8);
    expect(await complete()).toEqual([72, 73]);
  });

  it('sends large writes at once, but never ahead of a change that waits or may be repeated', async () => {
    const { add, complete, inFlight } = openQueue();
    for (const offset of [1, 2]) add(offset, WRITE, MIB);
    expect(inFlight).toHaveLength(2);
    for (const offset of [3, 4]) add(offset);
    for (const offset of [1, 2]) expect(await complete()).toEqual([offset]);
    await turn();
    add(5, WRITE, MIB);
    expect(await complete(-constants.errno.ENOSPC)).toEqual([3, 4]);
    for (const offset of [3, 4, 5]) expect(await complete()).toEqual([offset]);
  });

  it('fails all writes of an operation with a stale epoch', async () => {
    const { add, complete, results } = openQueue();
    for (const offset of [1, 2]) add(offset);
    await complete(STALE);
    expect(results.flat()).toEqual([1, STALE, 2, STALE]);
  });

  it.each(['ENOSPC', 'EDQUOT'] as const)('repeats each write alone after %s, before later changes', async (name) => {
    const full = -constants.errno[name];
    const { add, complete, results } = openQueue();
    for (const offset of [1, 2]) add(offset);
    await turn();
    for (const offset of [3, 4]) add(offset);
    expect([await complete(full), await complete(full), await complete(), await complete()]).toEqual([
      [1, 2],
      [1],
      [2],
      [3, 4],
    ]);
    expect(results.flat()).toEqual([1, full, 2, 0, 3, 0, 4, 0]);
  });

  it('queues a change that a waiter adds behind those that wait', async () => {
    const { add, complete } = openQueue((offset) => offset === 1 && add(3, ZERO));
    add(1);
    await turn();
    add(2);
    for (const offset of [1, 2, 3]) expect(await complete()).toEqual([offset]);
  });
});

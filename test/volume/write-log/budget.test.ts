import { describe, expect, it } from 'vitest';
import { nextTurn } from '../../../chaos/fixtures/served-volume.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { silentLog } from '../../../src/base/index.ts';
import type { LogSpace } from '../../../src/blocker/index.ts';
import { LogBudget, MAX_LIMIT_BYTES, selectLimit } from '../../../src/volume/write-log/budget.ts';

const MIB = 1 << 20;
const MEMORY = 256 * MIB;
const AMPLE: LogSpace = { slotBytes: 2 ** 50, slots: Infinity, blockBytes: 2 ** 50, isErasureCoded: false };

const writers = (count: number, heldBytes = 0) => Array.from({ length: count }, () => ({ isWriting: true, heldBytes }));

describe('the limit of a writer', () => {
  it.each([
    [1, MAX_LIMIT_BYTES],
    [4, MAX_LIMIT_BYTES],
    [512, MIB / 4],
    [2000, 0],
  ])('shares the memory among %i', (count, limitBytes) => {
    expect(selectLimit(MEMORY, AMPLE, 3, writers(count))).toBe(limitBytes);
  });

  it('leaves out what other logs hold beyond their share', () => {
    const replayed = { isWriting: false, heldBytes: 96 * MIB };
    expect(selectLimit(MEMORY, AMPLE, 3, [...writers(4), replayed])).toBe(8 * MIB);
    expect(selectLimit(MEMORY, AMPLE, 3, [...writers(4, 32 * MIB), ...writers(4)])).toBe(8 * MIB);
  });

  it.each([
    [{ slotBytes: 64 * MIB }, 2 * MIB],
    [{ slotBytes: MIB }, 0],
    [{ blockBytes: 8 * MIB }, 2 * MIB],
    [{ blockBytes: 0 }, 0],
    [{ slots: 100 }, 0],
  ])('is bounded on two nodes by %o', (space, limitBytes) => {
    expect(selectLimit(MEMORY, { ...AMPLE, ...space }, 2, writers(1))).toBe(limitBytes);
  });
});

describe('a budget', () => {
  function start(memoryBytes = MEMORY) {
    const clock = new ManualClock();
    const store = { measurements: 0, measure: async () => AMPLE };
    const measure = () => {
      store.measurements++;
      return store.measure();
    };
    const budget = new LogBudget({
      memoryBytes: () => memoryBytes,
      countNodes: () => 1,
      measure,
      clock,
      log: silentLog,
    });
    const log = {
      blockSizeBytes: 4 * MIB,
      className: 'default',
      isWriting: true,
      isBlocked: false,
      heldBytes: 0,
      limitBytes: 0,
      resumptions: 0,
      poll: () => undefined,
      setLimit: (bytes: number) => Object.assign(log, { limitBytes: bytes }),
      spaceFreed: () => log.resumptions++,
    };
    const pass = async (seconds: number) => {
      for (let second = 0; second < seconds; second++) {
        clock.advance(1000);
        await nextTurn();
      }
    };
    budget.add(log);
    return { store, log, pass };
  }

  it('grants nothing without a recent measurement', async () => {
    const { store, log, pass } = start();
    expect(log.limitBytes).toBe(0);
    await nextTurn();
    store.measure = () => new Promise(() => undefined);
    await pass(30);
    expect(log.limitBytes).toBe(MAX_LIMIT_BYTES);
    await pass(31);
    expect(log.limitBytes).toBe(0);
  });

  it('resumes logging only once a full store has space again', async () => {
    const { store, log, pass } = start();
    await nextTurn();
    log.resumptions = 0;
    store.measure = async () => ({ ...AMPLE, blockBytes: 0 });
    await pass(11);
    expect(log).toMatchObject({ limitBytes: 0, resumptions: 0 });
    store.measure = async () => AMPLE;
    await pass(5);
    expect(log).toMatchObject({ limitBytes: MAX_LIMIT_BYTES, resumptions: 1 });
  });

  it('measures nothing without writers', async () => {
    const { store, log, pass } = start();
    log.isWriting = false;
    await pass(20);
    expect([store.measurements, log.limitBytes]).toEqual([1, 0]);
  });

  it('measures nothing without memory', async () => {
    const { store, log, pass } = start(0);
    await pass(20);
    expect([store.measurements, log.limitBytes]).toEqual([0, 0]);
  });
});

describe('a budget with storage classes', () => {
  async function start(cold: () => Promise<LogSpace>, coldWriters = 1) {
    const clock = new ManualClock();
    const budget = new LogBudget({
      memoryBytes: () => MEMORY,
      countNodes: () => 1,
      measure: (className) => (className === 'cold' ? cold() : Promise.resolve(AMPLE)),
      hasClasses: () => true,
      clock,
      log: silentLog,
    });
    const add = (className: string) => {
      const log = {
        ...{ blockSizeBytes: 4 * MIB, className, isWriting: true, isBlocked: false, heldBytes: 0 },
        ...{ limitBytes: 0, resumptions: 0 },
        poll: () => undefined,
        setLimit: (bytes: number) => Object.assign(log, { limitBytes: bytes }),
        spaceFreed: () => log.resumptions++,
      };
      budget.add(log);
      return log;
    };
    const poll = async () => {
      clock.advance(1000);
      await nextTurn();
    };
    const logs = Array.from({ length: coldWriters }, () => add('cold'));
    await poll();
    return { budget, logs, add, poll };
  }

  it.each([
    ['is full', async () => ({ ...AMPLE, blockBytes: 0 })],
    ['cannot be measured', () => Promise.reject(new Error('no such class'))],
    ['has a measurement that hangs', () => new Promise<LogSpace>(() => undefined)],
  ])('gives no share to a class that %s', async (_, measure) => {
    const { logs, add, poll } = await start(measure, 20);
    const other = add('default');
    await poll();
    expect(logs[0]).toMatchObject({ limitBytes: 0, resumptions: 0 });
    expect(other.limitBytes).toBe(MAX_LIMIT_BYTES);
  });

  it('keeps memory for the others when a class stalls with full logs', async () => {
    const { logs, add, poll } = await start(async () => AMPLE, 8);
    for (const log of logs) Object.assign(log, { heldBytes: log.limitBytes, isBlocked: true });
    const others = [add('default'), add('default')];
    await poll();
    expect(logs[0]).toMatchObject({ heldBytes: 12 * MIB, limitBytes: 0 });
    expect(others.map(({ limitBytes }) => limitBytes)).toEqual([16 * MIB, 16 * MIB]);
  });

  it('divides one total among all classes', async () => {
    const { logs, add, poll } = await start(async () => AMPLE, 4);
    const all = [...logs, ...Array.from({ length: 4 }, () => add('default'))];
    await poll();
    expect(new Set(all.map(({ limitBytes }) => limitBytes))).toEqual(new Set([16 * MIB]));
  });

  it('follows a volume out of a full, erasure-coded class', async () => {
    const { budget, logs, poll } = await start(async () => ({ ...AMPLE, blockBytes: 0, isErasureCoded: true }));
    logs[0]!.className = 'default';
    await poll();
    expect(logs[0]).toMatchObject({ limitBytes: MAX_LIMIT_BYTES, resumptions: 1 });
    expect(['cold', 'default'].map((name) => budget.isErasureCoded(name))).toEqual([true, false]);
  });
});

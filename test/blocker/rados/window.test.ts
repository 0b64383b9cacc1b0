import { expect, it } from 'vitest';
import { Prng } from '../../../src/base/index.ts';
import { Window, type WindowEntry } from '../../../src/blocker/rados/window.ts';

interface Entry extends WindowEntry<Entry> {}

const LIMITS = { sharedOperations: 8, sharedBytes: 100, guaranteedOperations: 2, guaranteedBytes: 10 };
const SLOTS = 16;

const bytesOf = (entries: readonly Entry[]) => entries.reduce((sum, { chargedBytes }) => sum + chargedBytes, 0);
const isBelowGuarantee = (entries: readonly Entry[]) =>
  entries.length < LIMITS.guaranteedOperations && bytesOf(entries) < LIMITS.guaranteedBytes;

/** Returns a window that checks each start against the limits and the order of its flow. */
function checkedWindow() {
  const running = new Map<number, Entry>();
  const waiting: Entry[] = [];
  const started: number[] = [];
  const runningOf = (flow: number) => [...running.values()].filter((entry) => entry.flow === flow);
  const window = new Window<Entry>(SLOTS, LIMITS, (slot, entry) => {
    const fits = running.size < LIMITS.sharedOperations && bytesOf([...running.values(), entry]) <= LIMITS.sharedBytes;
    expect(fits || isBelowGuarantee(runningOf(entry.flow))).toBe(true);
    expect(slot < SLOTS && !running.has(slot)).toBe(true);
    expect(waiting.find(({ flow }) => flow === entry.flow)).toBe(entry);
    waiting.splice(waiting.indexOf(entry), 1);
    running.set(slot, entry);
    started.push(entry.flow);
  });
  const submit = (flow: number, chargedBytes: number) => {
    waiting.push({ flow, chargedBytes, next: null });
    window.submit(waiting.at(-1)!);
  };
  const complete = (slot: number) => {
    running.delete(slot);
    window.release(slot);
  };
  return { window, running, waiting, started, runningOf, submit, complete };
}

it('gives one flow the whole shared limit, and lets waiting flows take turns at it', () => {
  const { started, submit, complete } = checkedWindow();
  for (const flow of [1, 2, 3]) for (let count = 0; count < 8; count++) submit(flow, 1);
  expect(started.splice(0).join('')).toBe('111111112233');
  for (let slot = 0; slot < 8; slot++) complete(slot);
  expect(started).toEqual([2, 3, 2, 3]);
});

it('never holds back a flow below its guarantee while a slot is free, and starts everything in the end', () => {
  for (let seed = 1; seed <= 12; seed++) {
    const prng = new Prng(seed);
    const { window, running, waiting, runningOf, submit, complete } = checkedWindow();
    for (let step = 0; step < 150 || running.size > 0; step++) {
      if (step < 150 && prng.chance(0.65)) submit(prng.below(2 * seed), prng.below(prng.chance(0.1) ? 200 : 8));
      else if (running.size > 0) complete([...running.keys()][prng.below(running.size)]!);
      window.dropIdleFlows();
      expect(running.size < SLOTS && waiting.some(({ flow }) => isBelowGuarantee(runningOf(flow)))).toBe(false);
    }
    expect([waiting.length, window.waiting]).toEqual([0, 0]);
  }
});

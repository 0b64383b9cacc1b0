import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { type ErrorCode, nextTurn } from '../../../src/base/index.ts';
import { GcRun } from '../../../src/gateway/cli/gc-run.ts';

/** Runs `gc run` against a node whose cycles take 20 s without a report, and end with these errors. */
async function runWith(...errors: (ErrorCode | null)[]) {
  const clock = new ManualClock();
  const notices: string[] = [];
  let [cycle, endMs] = [0, 0];
  const api = async (id: string) => {
    if (id === 'collect') {
      endMs = clock.nowMs() + 20_000;
      return { cycle: ++cycle };
    }
    if (clock.nowMs() < endMs) return { running: { cycle, node: 'n1', phase: 'unknown' }, last: null };
    const code = errors[cycle - 1];
    return { running: null, last: { cycle, error: code ? { code, message: 'wrong key' } : null } };
  };
  const run = new GcRun({ api: api as never, clock, now: undefined, onWait: (notice) => notices.push(notice) });
  const outcome = run.complete(new AbortController().signal, () => undefined).catch((error: unknown) => error);
  for (let second = 0; second < 60; second++) {
    await nextTurn();
    clock.advance(1000);
  }
  return { outcome: await outcome, notices, cycles: cycle };
}

it('names a long wait once', async () => {
  const { notices } = await runWith(null);
  expect(notices).toEqual(['waiting for the index process of n1, which has not reported on cycle 1']);
});

it('repeats a cycle that an outage has ended, and shows the cause', async () => {
  const { outcome, notices } = await runWith('timeout', null);
  expect(outcome).toMatchObject({ cycle: 2, error: null });
  expect(notices).toContain('cycle 1 has failed, waiting for another: wrong key');
});

it('fails with the cause of a second outage, or of any other failure', async () => {
  expect(await runWith('unavailable', 'unavailable')).toMatchObject({ outcome: { message: 'wrong key' }, cycles: 2 });
  expect(await runWith('corrupt')).toMatchObject({ outcome: { code: 'corrupt' }, cycles: 1 });
});

/**
 * `npm run sim` in a process of its own: the commands that it prints replay a run, and a run does not depend on its
 * process.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { SCENARIOS } from '../../../chaos/sim/scenarios.ts';
import { runClean } from '../seeds.ts';

async function sim(...options: string[]): Promise<string[]> {
  // Exit status 1 means that the bug was detected.
  const { stdout } = await promisify(execFile)(process.execPath, ['chaos/sim/main.ts', ...options]).catch(
    (error: { stdout: string }) => error,
  );
  return stdout.split('\n');
}

describe('a reported failure', () => {
  it.each([
    ['of a history', 'reads-move-ownership', '7'],
    ['of a randomized run', 'new-leader-expires-at-once', '2'],
  ])('%s is replayed by the command that is printed', async (_what, bug, seed) => {
    const [text, replay = '', without] = await sim(
      '--scenario',
      'ownership',
      '--bug',
      bug,
      '--seed',
      seed,
      '--minutes',
      '8',
    );
    expect(without).toContain('is clean');
    expect(replay).toContain('replay: npm run sim -- ');
    const again = await sim(...replay.replace('replay: npm run sim -- ', '').split(' '));
    expect(again.slice(0, 3)).toEqual([text, replay, without]);
    // The replay must not continue to a later seed.
    expect(JSON.parse(again.at(-2) ?? '')).toMatchObject({ seeds: 1, violations: 1 });
  });
});

it('a new process gives the same runs as this one, which runs the seeds in reverse order', async () => {
  // Seed S runs scenario S modulo their number, so each runs once.
  const [first, count] = [SCENARIOS.length, SCENARIOS.length];
  const [totals, counts] = [{}, {}] as [Record<string, number>, Record<string, number>];
  for (const [position, scenario] of [...SCENARIOS.entries()].reverse()) {
    const report = await runClean(scenario, first + position);
    for (const [name, value] of Object.entries(report.totals)) totals[name] = (totals[name] ?? 0) + value;
    for (const [name, value] of Object.entries(report.counts)) counts[name] = (counts[name] ?? 0) + value;
  }
  const [next, faults = '', , summary = ''] = await sim('--seed', `${first}`, '--seeds', `${count}`);
  expect(next).toBe(`continue with --seed ${first + count}`);
  expect(JSON.parse(faults.replace('faults: ', ''))).toEqual(counts);
  expect(JSON.parse(summary)).toMatchObject({ seeds: count, ...totals });
});

it('--record accepts a recorded seed that still exposes its bug', async () => {
  const [line, summary] = await sim('--scenario', 'raft', '--bug', 'commits-by-half', '--record');
  expect(line).toMatch(/^commits-by-half: seed \d+ is up to date$/);
  expect(summary).toBe('{"outdated":[]}');
});

/** When `up` reports progress and when it gives up, with a manual clock and scripted processes. */
import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { Clock } from '../../../src/base/index.ts';
import type { ProcessActivity } from '../../../src/daemon/processes.ts';
import { StartMonitor } from '../../../src/setup/local/start-monitor.ts';

type Script = (second: number) => Omit<ProcessActivity, 'pid'>[];

/** An idle node still uses a little CPU time for its timers. */
const idle: Script = (second) => [{ state: 'sleeping', cpuTicks: second }];
const starved: Script = (second) => [{ state: 'busy', cpuTicks: Math.floor(second / 10) }];
const throttled: Script = (second) => [{ state: 'paused', cpuTicks: Math.floor(second / 100) }];
const frozen: Script = () => [{ state: 'paused', cpuTicks: 7 }];

function follow(scripts: Record<string, Script>, timeoutMs: number | null = null) {
  const manual = new ManualClock();
  let suspendedMs = 0;
  const clock: Clock = {
    nowMs: () => manual.nowMs() + suspendedMs,
    wallMs: () => 0,
    setTimer: (delayMs, callback) => manual.setTimer(delayMs, callback),
  };
  const lines: string[] = [];
  const nodes = Object.keys(scripts);
  const activity = (name: string) =>
    scripts[name]!(manual.nowMs() / 1000).map((each, index) => ({
      pid: 100 * (nodes.indexOf(name) + 1) + index,
      ...each,
    }));
  const monitor = new StartMonitor({ nodes, activity, timeoutMs, clock, report: (line) => lines.push(line) });
  return {
    monitor,
    lines,
    /** Returns the error with which the monitor has given up, if any. */
    advance(seconds: number): unknown {
      manual.advance(seconds * 1000);
      return monitor.signal.reason;
    },
    suspendUp(seconds: number) {
      suspendedMs += seconds * 1000;
    },
  };
}

describe('progress lines', () => {
  it('are absent from a fast start', () => {
    const { monitor, lines, advance } = follow({ n1: idle });
    advance(4);
    monitor.stop();
    expect([advance(1000), lines]).toEqual([undefined, []]);
  });

  it('show a change within 5 s, and an unchanged state every 15 s', () => {
    const { monitor, lines, advance } = follow({ n1: idle, n2: frozen });
    advance(6);
    monitor.setStage('n1', 'noLeader');
    advance(19);
    monitor.setStage('n1', 'ready');
    monitor.removeNode('n2');
    monitor.beginStep('raising the feature level');
    advance(5);
    monitor.stepFailed('no quorum');
    advance(5);
    expect(lines).toEqual([
      'Waiting for the cluster (5 s): n1 does not respond yet; n2 does not respond yet (paused)',
      'Waiting for the cluster (10 s): n1 has no leader; n2 does not respond yet (paused)',
      'Waiting for the cluster (25 s): n1 has no leader; n2 does not respond yet (paused)',
      'Waiting for the cluster (30 s): n1 is ready; raising the feature level',
      'Waiting for the cluster (35 s): n1 is ready; raising the feature level (no quorum)',
    ]);
  });
});

describe('a slow start continues', () => {
  it.each([
    ['wait for a CPU', starved],
    ['are paused most of the time', throttled],
  ])('while the processes %s, for up to 10 minutes per stage', (_, script) => {
    const { monitor, advance } = follow({ n1: script, n2: idle });
    expect(advance(599)).toBeUndefined();
    monitor.setStage('n1', 'noLeader');
    expect(advance(599)).toBeUndefined();
    expect(advance(1)).toMatchObject({
      code: 'timeout',
      hint: expect.stringContaining('no node has made progress for 600 s'),
    });
  });

  it.each([
    ['idle', idle],
    ['paused', frozen],
  ])('while %s nodes reach new stages and steps', (_, script) => {
    const { monitor, advance } = follow({ n1: script });
    for (const stage of ['noLeader', 'noQuorum', 'noLease', 'ready'] as const) {
      expect(advance(119)).toBeUndefined();
      monitor.setStage('n1', stage);
    }
    expect(advance(119)).toBeUndefined();
    monitor.beginStep('creating a volume');
    expect(advance(119)).toBeUndefined();
    expect(advance(1)).toMatchObject({ code: 'timeout', message: expect.stringMatching(/; creating a volume$/) });
  });

  it('while the nodes are busy with a step', () => {
    const { monitor, advance } = follow({ n1: starved });
    monitor.setStage('n1', 'ready');
    monitor.beginStep('creating a volume');
    expect(advance(599)).toBeUndefined();
  });

  it('after `up` itself was suspended', () => {
    const { advance, suspendUp } = follow({ n1: idle });
    suspendUp(3600);
    expect(advance(119)).toBeUndefined();
  });
});

describe('a hung start ends', () => {
  it('after 2 minutes of idle nodes, with the state of each', () => {
    const { monitor, advance } = follow({ n1: idle, n2: idle, n3: () => [], n4: starved, n5: idle });
    monitor.setStage('n1', 'noLease');
    monitor.setStage('n2', 'starting', 'no permission');
    monitor.setStage('n4', 'ready');
    monitor.setStage('n5', 'noQuorum');
    expect(advance(119)).toBeUndefined();
    expect(advance(1)).toMatchObject({
      code: 'timeout',
      message:
        'the cluster is not ready after 120 s: n1 has no lease; n2 does not respond yet (no permission); ' +
        'n3 is not running; n4 is ready; n5 has no quorum',
      hint: 'no node has made progress for 120 s; see node.log of each node, or wait longer with --timeout',
    });
  });

  it('although a node keeps losing and finding its leader', () => {
    const { monitor, advance } = follow({ n1: idle });
    for (let round = 0; round < 12; round++) {
      monitor.setStage('n1', 'noLease');
      advance(5);
      monitor.setStage('n1', 'noLeader');
      advance(5);
    }
    expect(monitor.signal.aborted).toBe(true);
  });

  it('although an idle node is sometimes seen running', () => {
    const { advance } = follow({
      n1: (second) => [{ state: second % 10 === 0 ? 'busy' : 'sleeping', cpuTicks: second }],
    });
    expect(advance(140)).toMatchObject({ code: 'timeout' });
  });

  it('when one process has not run for 2 minutes, although others do', () => {
    const { advance } = follow({ n1: (second) => [...starved(second), ...frozen(second)] });
    expect(advance(119)).toBeUndefined();
    expect(advance(1)).toMatchObject({
      message: expect.stringContaining('(paused)'),
      hint: expect.stringContaining('process 101 has not run for 120 s'),
    });
  });
});

describe('--timeout', () => {
  it('ends a start that makes progress', () => {
    const { monitor, advance } = follow({ n1: starved }, 10_000);
    expect(advance(9)).toBeUndefined();
    monitor.setStage('n1', 'noLeader');
    expect(advance(1)).toMatchObject({
      code: 'timeout',
      message: 'the cluster is not ready after 10 s: n1 has no leader',
    });
  });

  it('replaces the limits for a start without progress', () => {
    const { advance } = follow({ n1: frozen }, 3_600_000);
    expect(advance(3599)).toBeUndefined();
    expect(advance(1)).toMatchObject({ hint: expect.stringContaining('--timeout has expired') });
  });
});

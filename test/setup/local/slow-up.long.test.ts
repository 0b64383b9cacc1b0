/** `up` with slow, failing and interrupted starts: fake daemons as real processes, and a manual clock. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { readDirectoryFile, writeDirectoryFile } from '../../../src/daemon/layout.ts';
import { groupActivity, groupMembers, readPidFile } from '../../../src/daemon/processes.ts';
import { inspect, startDaemon } from '../../../src/setup/local/daemons.ts';
import { prepareDirectory } from '../../../src/setup/local/directory.ts';
import { type UpRequest, type UpResult, up } from '../../../src/setup/local/up.ts';
import { waitFor } from '../../support/wait.ts';
import { fakeExecutable } from './fakes.ts';

const UPGRADE = 'POST /v1/cluster/upgrade';
const CREATE = 'POST /v1/volumes';
const SHAPE = {
  store: null,
  ceph: { conf: null, user: null, mapsPool: null, blocksPool: null, namespace: null },
  listen: null,
  storeDirectory: null,
};

let directory: string;
let clock: ManualClock;
let notes: string[];
let progress: string[];
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'arch-slow-'));
  clock = new ManualClock();
  notes = [];
  progress = [];
});
afterEach(() => {
  for (const name of ['n1', 'n2', 'n3']) {
    const identity = processOf(name);
    for (const pid of identity === null ? [] : groupMembers(identity)) process.kill(pid, 'SIGKILL');
  }
  rmSync(directory, { recursive: true, maxRetries: 5 });
});

const environment = () => ({
  ...fakeExecutable,
  clock,
  note: (line: string) => void notes.push(line),
  progress: (line: string) => void progress.push(line),
});
const read = (...path: string[]) =>
  existsSync(join(directory, ...path)) ? readFileSync(join(directory, ...path), 'utf8') : '';
const put = (node: string, flag: string, text = '') => writeFileSync(join(directory, node, flag), text);
const clear = (node: string, flag: string) => rmSync(join(directory, node, flag));
const processOf = (node: string) => readPidFile(join(directory, node, 'node.pid'));
const nodes = () => inspect(directory, readDirectoryFile(directory)!);
const running = () => nodes().filter((node) => node.running !== null).length;
const level = () => Number(read('level') || 1);
const count = (node: string, request: string) => read(node, 'requests').split(`${request}\n`).length - 1;
const isSetUp = () => readDirectoryFile(directory)!.firstVolumeMade;

async function prepare(nodeCount: number, age: 'new' | 'existing'): Promise<void> {
  const shape = await prepareDirectory(directory, { ...SHAPE, nodes: nodeCount }, fakeExecutable.makeIdentity);
  writeDirectoryFile(directory, { ...shape, firstVolumeMade: age === 'existing' });
}

/** The clock advances no faster than real time here, so a loaded machine does not look like a hung cluster. */
function until(expectation: () => void): Promise<void> {
  return waitFor(() => {
    clock.advance(50);
    expectation();
  });
}

function start(request: Partial<UpRequest> = {}) {
  const interrupt = new AbortController();
  const result = up(
    { ...SHAPE, directory, nodes: null, keepLevel: false, timeoutMs: null, ...request },
    environment(),
    interrupt.signal,
  );
  let hasEnded = false;
  const end = () => {
    hasEnded = true;
  };
  result.then(end, end);
  return {
    interrupt,
    hasEnded: () => hasEnded,
    ended: (): Promise<UpResult> => until(() => expect(hasEnded).toBe(true)).then(() => result),
  };
}

describe('a new cluster', () => {
  it('is raised before its first volume is created, although its nodes show each other as down', async () => {
    await prepare(3, 'new');
    expect(await start().ended()).toMatchObject({ createdFirstVolume: true, raisedTo: null });
    expect(read('n1', 'requests').match(/^POST .*/gm)).toEqual([UPGRADE, CREATE]);
    expect([level(), isSetUp(), read('n1', 'arguments'), notes]).toEqual([2, true, 'node start', []]);
  });

  it.each([
    ['fail-upgrade', 'unavailable', UPGRADE, 'raising the feature level'],
    ['fail-volume', 'timeout', CREATE, "creating the volume 'first'"],
  ])('is not reported as ready during %s with %s for more than a minute', async (flag, code, request, step) => {
    await prepare(1, 'new');
    put('n1', flag, code);
    const started = start();
    await until(() => expect(count('n1', request)).toBeGreaterThan(1));
    clock.advance(70_000);
    const before = count('n1', request);
    await until(() => expect(count('n1', request)).toBeGreaterThan(before + 1));
    expect([started.hasEnded(), isSetUp(), read('cluster.json')]).toEqual([false, false, '']);
    expect(progress.at(-1)).toContain(`n1 is ready; ${step} (`);
    clear('n1', flag);
    await started.ended();
    expect([level(), isSetUp()]).toEqual([2, true]);
  });

  it('is not reported as ready until every node has applied the new level', async () => {
    await prepare(3, 'new');
    put('n3', 'stale-level', '1');
    const started = start();
    await until(() => expect(level()).toBe(2));
    const before = count('n3', 'GET /v1/cluster');
    await until(() => expect(count('n3', 'GET /v1/cluster')).toBeGreaterThan(before + 1));
    expect(started.hasEnded()).toBe(false);
    clear('n3', 'stale-level');
    await started.ended();
  });

  it.each(['fail-upgrade', 'fail-volume'])(
    'fails on %s with a final error, and the next run finishes the setup',
    async (flag) => {
      await prepare(1, 'new');
      put('n1', flag, 'no-space');
      await expect(start().ended()).rejects.toMatchObject({ code: 'no-space' });
      expect([running(), isSetUp(), read('cluster.json')]).toEqual([0, false, '']);
      clear('n1', flag);
      expect(await start().ended()).toMatchObject({ createdFirstVolume: true, raisedTo: null });
      expect(level()).toBe(2);
    },
  );

  it('accepts a first volume that an earlier attempt created', async () => {
    await prepare(1, 'new');
    put('n1', 'fail-volume', 'exists');
    await start().ended();
    expect(isSetUp()).toBe(true);
  });

  it('is finished by the next run when `up` was killed and all nodes still run', async () => {
    await prepare(1, 'new');
    await startDaemon(nodes()[0]!, environment());
    const before = processOf('n1');
    expect(await start().ended()).toMatchObject({ started: [], createdFirstVolume: true });
    expect([level(), isSetUp(), processOf('n1')]).toEqual([2, true, before]);
    await expect(start().ended()).rejects.toMatchObject({ code: 'already-running' });
  });

  it('fails instead of staying below the newest level when a node has another version', async () => {
    await prepare(1, 'new');
    put('n1', 'version', '0.2.0');
    await expect(start().ended()).rejects.toMatchObject({
      code: 'conflict',
      message: expect.stringContaining('node n1 runs 0.2.0'),
    });
    expect([level(), isSetUp()]).toEqual([1, false]);
  });

  it('stays at its level with --keep-level, which its daemons get too', async () => {
    await prepare(1, 'new');
    expect(await start({ keepLevel: true }).ended()).toMatchObject({ createdFirstVolume: true, raisedTo: null });
    expect([level(), read('n1', 'arguments')]).toEqual([1, 'node start --keep-level']);
  });
});

describe('an existing cluster', () => {
  it('is raised when all members have this version, although they show each other as down', async () => {
    await prepare(3, 'existing');
    expect(await start().ended()).toMatchObject({ createdFirstVolume: false, raisedTo: 2 });
  });

  it.each([
    ['with --keep-level', 'existing', 1, (): void => undefined, true],
    ['while a member is older', 'existing', 3, () => put('n3', 'version', '0.2.0'), false],
    ['while it has a member on another host', 'existing', 1, () => put('n1', 'other-member'), false],
    [
      'when a member on another host has joined after an interrupted setup',
      'new',
      1,
      () => put('n1', 'other-member'),
      false,
    ],
    ['when it is at the newest level', 'existing', 1, () => put('', 'level', '2'), false],
  ] as const)('is not raised %s', async (_, age, nodeCount, arrange, keepLevel) => {
    await prepare(nodeCount, age);
    arrange();
    expect(await start({ keepLevel }).ended()).toMatchObject({ raisedTo: null });
    expect([count('n1', UPGRADE), notes]).toEqual([0, []]);
  });

  it.each(['conflict', 'unavailable'])('keeps running when the raise fails with %s', async (code) => {
    await prepare(1, 'existing');
    put('n1', 'fail-upgrade', code);
    const started = start({ timeoutMs: 70_000 });
    await until(() => expect(count('n1', UPGRADE)).toBeGreaterThan(0));
    clock.advance(70_000);
    expect(await started.ended()).toMatchObject({ raisedTo: null });
    expect([running(), notes]).toEqual([1, [expect.stringContaining('The upgrade is not finished')]]);
  });

  it('is stopped by an interrupt during the raise', async () => {
    await prepare(1, 'existing');
    put('n1', 'fail-upgrade', 'unavailable');
    const started = start();
    await until(() => expect(count('n1', UPGRADE)).toBeGreaterThan(0));
    started.interrupt.abort(new Error('interrupted'));
    await expect(started.ended()).rejects.toThrow('interrupted');
    expect(running()).toBe(0);
  });
});

describe('waiting for the nodes', () => {
  async function pauseWithoutLeader(request: Partial<UpRequest> = {}) {
    await prepare(1, 'new');
    put('n1', 'no-leader');
    const started = start(request);
    await until(() => expect(count('n1', 'GET /v1/cluster')).toBeGreaterThan(1));
    const identity = processOf('n1')!;
    process.kill(identity.pid, 'SIGSTOP');
    await waitFor(() => expect(groupActivity(identity)).toMatchObject([{ state: 'paused' }]));
    return { started, pid: identity.pid };
  }

  it('outlasts a pause of more than a minute', async () => {
    const { started, pid } = await pauseWithoutLeader();
    clock.advance(100_000);
    expect(progress.at(-1)).toMatch(/^Waiting for the cluster \(\d+ s\): n1 has no leader \(paused\)$/);
    clear('n1', 'no-leader');
    process.kill(pid, 'SIGCONT');
    expect(await started.ended()).toMatchObject({ leader: 'n1', started: ['n1'] });
  });

  it('ends when a node stays paused, and stops that node without killing it', async () => {
    const { started, pid } = await pauseWithoutLeader();
    clock.advance(121_000);
    await expect(started.ended()).rejects.toMatchObject({
      code: 'timeout',
      hint: expect.stringContaining(`process ${pid} has not run`),
    });
    expect([running(), notes]).toEqual([0, []]);
  });

  it('ends at --timeout with the state of each node', async () => {
    await prepare(3, 'new');
    put('n1', 'fail-readyz', 'unavailable');
    put('n2', 'no-quorum');
    put('n3', 'fail-readyz', 'internal');
    const started = start({ timeoutMs: 90_000 });
    await until(() =>
      expect(Math.min(...['n1', 'n2', 'n3'].map((name) => count(name, 'GET /readyz')))).toBeGreaterThan(1),
    );
    clock.advance(90_000);
    const message =
      'the cluster is not ready after 90 s: n1 has no lease; n2 has no quorum; ' +
      'n3 does not respond yet (failed with internal)';
    await expect(started.ended()).rejects.toMatchObject({ code: 'timeout', message });
    expect(running()).toBe(0);
  });

  it('ends at an interrupt without waiting for a response', async () => {
    await prepare(1, 'new');
    put('n1', 'unresponsive');
    const started = start();
    await until(() => expect(read('n1', 'requests')).not.toBe(''));
    started.interrupt.abort(new Error('interrupted'));
    // The clock is stopped, so the request cannot time out.
    await waitFor(() => expect(running()).toBe(0));
    await expect(started.ended()).rejects.toThrow('interrupted');
  });

  it('ends when a daemon exits during the setup', async () => {
    await prepare(1, 'new');
    put('n1', 'fail-volume', 'unavailable');
    const started = start();
    await until(() => expect(count('n1', CREATE)).toBeGreaterThan(0));
    process.kill(processOf('n1')!.pid, 'SIGKILL');
    await expect(started.ended()).rejects.toMatchObject({
      code: 'io-error',
      message: expect.stringContaining('node n1 was terminated by SIGKILL'),
    });
  });
});

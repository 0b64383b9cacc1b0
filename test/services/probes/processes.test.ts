/** The probes of a node's processes and store, with a manual clock. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { nextTurn } from '../../../src/base/index.ts';
import { SAMPLE_MS } from '../../../src/daemon/process-watch.ts';
import { GatewayWatch } from '../../../src/services/object-gateway/watch.ts';
import { LogDiskWatch } from '../../../src/services/probes/log-disk.ts';
import { Prober } from '../../../src/services/probes/prober.ts';

class FakeProcess {
  pid = process.pid;
  isStarted = true;
  crashLoop: string | null = null;
  stall: PromiseWithResolvers<void> | null = null;
  calls = 0;
  readonly sample = { requests: 0, errors: 0, failures: 0, certificates: [], objectIndex: { state: 'idle' } };
  readonly request = async () => {
    this.calls++;
    await this.stall?.promise;
    return { disconnected: [], losses: [], ...this.sample } as never;
  };
}

function setUp() {
  const clock = new ManualClock();
  const [child, first, second] = [new FakeProcess(), new FakeProcess(), new FakeProcess()];
  const front = { outlives: true, pid: process.pid, version: async (): Promise<string | null> => '0.10.0' };
  const admission = { isStoreUnresponsive: false, storeError: null as string | null };
  const children = [first, second];
  const readiness = { sample() {}, problem: () => null };
  const gateway = new GatewayWatch({
    url: null,
    children,
    readiness,
    isNeeded: () => true,
    listenError: () => null,
    pageError: () => null,
    clock,
  });
  const io = {
    links: { disconnected: () => [], losses: () => [] },
    registry: { node: () => null, classes: new Map() },
    logDisk: new LogDiskWatch(async () => 2 ** 30),
  };
  const prober = new Prober({ version: '0.10.0', clock, child, front, admission, gateway, ...io });
  prober.start();
  const after = async (samples: number, beforeEach = () => {}) => {
    await nextTurn();
    for (let count = 0; count < samples; count++) {
      beforeEach();
      clock.advance(SAMPLE_MS);
      await nextTurn();
    }
    return prober.probes();
  };
  return { child, first, second, front, admission, after };
}

it('reports a busy gateway process as hung only after half a minute, and sends it one request', async () => {
  const { second, after } = setUp();
  second.stall = Promise.withResolvers();
  expect((await after(15)).gateway).toMatchObject({ state: 'serving', servingProcesses: 2 });
  expect((await after(1)).gateway).toMatchObject({ state: 'hung', processes: 2, servingProcesses: 1 });
  expect(second.calls).toBe(2);
  second.stall.resolve();
  expect((await after(0)).gateway.state).toBe('serving');
});

it('limits the start of a gateway, but not that of a data process, which waits for a quorum', async () => {
  const { child, first, after } = setUp();
  child.isStarted = first.isStarted = false;
  expect((await after(60)).gateway.state).toBe('starting');
  expect(await after(1)).toMatchObject({ gateway: { state: 'hung' }, dataProcess: { state: 'starting' } });
});

it('sums the request rates of all processes, across a restart', async () => {
  const { first, second, after } = setUp();
  const serve = () => {
    first.sample.requests += 20;
    second.sample.requests += 4;
    second.sample.errors += 1;
  };
  expect((await after(0)).gateway.requestsPerSecond).toBeNull();
  await after(10, serve);
  first.pid = process.ppid;
  first.sample.requests = 0;
  expect((await after(2, serve)).gateway).toMatchObject({ requestsPerSecond: 12, errorsPerSecond: 0.5 });
  expect((await after(6)).gateway.requestsPerSecond).toBe(0);
});

it('counts the failures of a gateway for a minute', async () => {
  const { first, after } = setUp();
  await after(1);
  Object.assign(first.sample, { requests: 20, failures: 7 });
  expect((await after(30)).gateway.lastMinute).toEqual({ requests: 20, failures: 7 });
  expect((await after(1)).gateway.lastMinute).toEqual({ requests: 0, failures: 0 });
});

it('blames the store only while the data process responds', async () => {
  const { child, admission, after } = setUp();
  await after(1);
  child.stall = Promise.withResolvers();
  admission.isStoreUnresponsive = true;
  expect((await after(10)).store.state).toBe('ok');
  expect(await after(10)).toMatchObject({ dataProcess: { state: 'hung' }, store: { state: 'unknown' } });
  child.stall.resolve();
  expect((await after(1)).store.state).toBe('ok');
  expect((await after(1)).store.state).toBe('unresponsive');
  admission.storeError = 'EIO';
  expect((await after(0)).store).toMatchObject({ state: 'failing', error: 'EIO' });
  admission.isStoreUnresponsive = false;
  expect((await after(0)).store.state).toBe('ok');
});

it('reports a fault of access although the status record is written', async () => {
  const { child, after } = setUp();
  Object.assign(child.sample, { accessFault: { error: 'refused', hint: 'allow it' } });
  expect((await after(1)).store).toMatchObject({ state: 'failing', error: 'refused', hint: 'allow it' });
});

it.each([
  [null, true],
  ['0.9.1', true],
  ['0.10.0', false],
  ['1.0.0', false],
])('compares a front of version %s with its node', async (version, outdated) => {
  const { front, after } = setUp();
  front.version = async () => version;
  expect((await after(1)).front).toEqual({ state: 'serving', version, outdated });
});

it('tolerates restarts of the front, unless they recur or it stays away', async () => {
  const { front, after } = setUp();
  const restart = () => void front.pid++;
  expect((await after(2, restart)).front.state).toBe('serving');
  expect((await after(1, restart)).front.state).toBe('crash-looping');
  expect((await after(10)).front.state).toBe('serving');
  front.version = () => Promise.reject(new Error('refused'));
  expect((await after(2)).front.state).toBe('serving');
  expect((await after(1)).front.state).toBe('absent');
});

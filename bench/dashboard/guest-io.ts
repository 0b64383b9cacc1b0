/**
 * What an open overview page costs a guest that reads as fast as the CPU allows. Turns without a dashboard, with only
 * its event stream (as from a browser on another machine) and with Chromium on this machine alternate.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { startCluster } from '../../chaos/process/cluster.ts';
import { launchChromium, type RunningDashboard, runDashboard } from '../../chaos/process/dashboard.ts';
import type { AtEnd } from '../../chaos/process/ending.ts';
import type { VolumeId } from '../../src/base/index.ts';
import { VolumeCounters } from '../../src/volume/load/counters.ts';
import type { BenchResult } from '../main.ts';
import { cpuSeconds } from '../support/cpu.ts';
import { figure, note, percentile } from '../support/figures.ts';
import { runFio } from '../support/fio.ts';
import { interruptible } from '../support/interruptible.ts';
import { median } from '../support/processes.ts';

const SIZE = '256M';
/** The page renders once in this time. */
const TURN_SECONDS = 2;
const READS = ['--rw=randread', '--bs=4k', '--iodepth=32', '--time_based', `--runtime=${TURN_SECONDS}`];
const TARGET_PERCENT = 3;
const COUNTED_REQUESTS = 20_000_000;

/** Starts observing, and resolves to the function that stops it. */
type Observe = () => Promise<() => unknown>;

interface Turn {
  readonly iops: number;
  /** Of the control processes, `archipelago dashboard` and Chromium, in percent of one core. */
  readonly cpuPercent: number;
}

export function measureGuestIo(rounds: number): Promise<BenchResult[]> {
  return interruptible(async ({ atEnd, signal }) => {
    const cluster = await startCluster(atEnd);
    await cluster.createVolume('guest', SIZE, 'n1');
    const guest = [
      { name: 'guest', engine: ['--ioengine=nbd', `--uri=${cluster.uri('guest', 'n1')}`, `--size=${SIZE}`] },
    ];
    await runFio(signal, guest, ['--rw=write', '--bs=1M', '--end_fsync=1']);
    const dashboard = await runDashboard(atEnd, cluster);
    const cases: { name: string; observe: Observe; turns: Turn[] }[] = [
      { name: 'no dashboard', observe: async () => () => undefined, turns: [] },
      { name: 'its requests only', observe: await prepareStream(dashboard), turns: [] },
      { name: 'Chromium on this machine', observe: await prepareChromium(atEnd, dashboard), turns: [] },
    ];
    const controls = (await cluster.status()).nodes.flatMap(({ pids }) => pids.control ?? []);
    await runFio(signal, guest, READS);
    for (let round = 0; round < rounds; round++) {
      // The order rotates, so that no case always follows the same other one.
      for (const place of cases.keys()) {
        const { observe, turns } = cases[(round + place) % cases.length]!;
        const stop = await observe();
        const elapsedCpu = startCpuMeter([...controls, ...descendantsOf(process.pid)]);
        const { read } = await runFio(signal, guest, READS);
        turns.push({ iops: read.iops, cpuPercent: elapsedCpu() });
        await stop();
      }
    }
    return report(cases);
  });
}

function report(cases: readonly { name: string; turns: readonly Turn[] }[]): BenchResult[] {
  const [baseline, ...observed] = cases.map(({ turns }) => turns);
  const iops = median(baseline!.map((turn) => turn.iops));
  const meanCpu = (turns: readonly Turn[]) => turns.reduce((sum, turn) => sum + turn.cpuPercent, 0) / turns.length;
  const results = [figure('4 KiB random reads at depth 32, no dashboard', iops, null, 'IOPS', null)];
  note(
    `  ${describeSpread(
      baseline!.map((turn) => turn.iops),
      0,
    )}`,
  );
  for (const [at, turns] of observed.entries()) {
    const { name } = cases[at + 1]!;
    const losses = turns.map((turn, round) => 100 * (1 - turn.iops / baseline![round]!.iops));
    results.push(figure(`IOPS lost, ${name}`, median(losses), null, '%', { of: 'ours', limit: TARGET_PERCENT }));
    note(`  ${describeSpread(losses, 1)}`);
    results.push(figure(`added CPU time, ${name}`, meanCpu(turns) - meanCpu(baseline!), null, '% of a core', null));
  }
  results.push(figure('counters per volume, time per request', countingNanoseconds(), 1e9 / iops, 'ns', null));
  return results;
}

function describeSpread(values: readonly number[], digits: number): string {
  const [least, low, high, most] = [0, 25, 75, 100].map((percent) => percentile(values, percent).toFixed(digits));
  return `median of ${values.length} rounds; quartiles ${low} and ${high}, range ${least} to ${most}`;
}

/** While nothing changes, the page's only request is its event stream. */
async function prepareStream({ origin, link }: RunningDashboard): Promise<Observe> {
  const code = new URLSearchParams(new URL(await link()).hash.slice(1)).get('code');
  const request = { method: 'POST', headers: { origin, 'content-type': 'application/json' } };
  const session = await fetch(`${origin}/v1/sessions`, { ...request, body: JSON.stringify({ code }) });
  const headers = { 'x-archipelago-session': ((await session.json()) as { secret: string }).secret };
  return async () => {
    const response = await fetch(`${origin}/v1/events?include=load,jobs,cluster`, { headers });
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
    for (let text = ''; !text.includes('event: load'); ) {
      const { done, value } = await reader.read();
      if (done) throw new Error(`the event stream ended with status ${response.status}: ${text}`);
      text += value;
    }
    const drained = (async () => {
      while (!(await reader.read()).done);
    })();
    return () => reader.cancel().then(() => drained);
  };
}

async function prepareChromium(atEnd: AtEnd, { origin, link }: RunningDashboard): Promise<Observe> {
  const page = await (await launchChromium(atEnd)).newPage({ viewport: { width: 1440, height: 900 } });
  const open = async (url: string) => {
    await page.goto(url);
    // The table of the nodes shows a throughput once the first load sample has arrived.
    await page.getByRole('table', { name: 'Nodes' }).getByText('B/s').first().waitFor();
    return () => page.goto('about:blank');
  };
  await (await open(await link()))();
  return () => open(origin);
}

/** Returns a function that returns the processes' CPU time since this call, in percent of one core. */
function startCpuMeter(pids: readonly number[]): () => number {
  const startMs = performance.now();
  const before = pids.map((pid) => whileRunning(() => cpuSeconds(pid), 0));
  return () => {
    const used = pids.map((pid, at) => whileRunning(() => cpuSeconds(pid) - before[at]!, 0));
    return (100_000 * used.reduce((sum, seconds) => sum + seconds, 0)) / (performance.now() - startMs);
  };
}

function descendantsOf(pid: number): number[] {
  const list = (thread: string) => readFileSync(`/proc/${pid}/task/${thread}/children`, 'latin1').match(/\d+/g) ?? [];
  const children = whileRunning(() => readdirSync(`/proc/${pid}/task`).flatMap(list).map(Number), []);
  return children.flatMap((child) => [child, ...descendantsOf(child)]);
}

function whileRunning<Value>(read: () => Value, otherwise: Value): Value {
  try {
    return read();
  } catch (error) {
    // Chromium starts and ends helper processes at any time.
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return otherwise;
    throw error;
  }
}

/** The difference is too small for fio to resolve, so the counters run alone, for 100 volumes in turn. */
function countingNanoseconds(): number {
  const volumes = Array.from({ length: 100 }, (_, id) => new VolumeCounters(id as VolumeId));
  const startMs = performance.now();
  for (let at = 0; at < COUNTED_REQUESTS; at++) volumes[at % volumes.length]!.succeeded(at & 1, 4096, at & 4095);
  return (1e6 * (performance.now() - startMs)) / COUNTED_REQUESTS;
}

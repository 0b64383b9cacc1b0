/** Runs one load on Archipelago and its peers in alternating turns. */
import { join } from 'node:path';
import { cpuSeconds, exitedChildrenCpuSeconds } from '../support/cpu.ts';
import { type FioResult, runFio } from '../support/fio.ts';
import { withNbd } from '../support/nbd.ts';
import { median } from '../support/processes.ts';
import type { Access, Disk } from './backend.ts';
import type { Fixture } from './fixture.ts';
import type { DiskState, Load } from './loads.ts';
import { profile } from './profile.ts';
import { setPageCache } from './supply.ts';

/** V8 optimizes the request path within some ten thousand requests. */
const WARM_UP_MS = 2000;
const ONE_READ = ['--rw=read', '--bs=4k', '--number_ios=1'];

export interface Schedule {
  readonly seconds: number;
  readonly turns: number;
  readonly profileDirectory: string | null;
}

/** All but the first two are per request. */
export interface Figures {
  readonly iops: number;
  readonly p99Ms: number;
  readonly cpuUs: number;
  readonly storeOperations: number;
  readonly storeBytes: number;
}

interface Side {
  readonly name: string;
  /** A `reference` is shown with its own ratio, but does not compete for the fastest peer. */
  readonly role: 'ours' | 'peer' | 'reference';
  readonly target?: number;
  readonly access: Access;
  readonly state: DiskState;
  readonly needsWarmUp: boolean;
}

export interface SideResult extends Figures, Pick<Side, 'name' | 'role' | 'target'> {
  readonly iopsByTurn: readonly number[];
}

export interface Comparison {
  readonly load: Load;
  /** Archipelago comes first. */
  readonly sides: readonly SideResult[];
}

type Wrapper = (pids: readonly number[], body: () => Promise<Figures>) => Promise<Figures>;

export async function compare(fixture: Fixture, load: Load, schedule: Schedule): Promise<Comparison> {
  const { seconds, turns, profileDirectory } = schedule;
  const sides = listSides(fixture, load).map((side) => ({ side, turns: [] as Figures[] }));
  for (const { side } of sides) {
    if (!side.needsWarmUp) continue;
    // The first turn also creates shared disks, so the clock starts after it.
    await runTurn(fixture, load, side, WARM_UP_MS / 1000);
    const endMs = performance.now() + WARM_UP_MS;
    while (load.length === 'whole' && performance.now() < endMs) await runTurn(fixture, load, side, seconds);
  }
  for (let turn = 0; turn < turns; turn++) {
    // The order rotates, because the store may still be busy with one side's writes during the next side's run.
    const first = turn % sides.length;
    for (const each of [...sides.slice(first), ...sides.slice(0, first)])
      each.turns.push(await runTurn(fixture, load, each.side, seconds));
  }
  if (profileDirectory !== null) {
    const file = join(profileDirectory, `${load.name.replace('/', '-')}.perf`);
    await runTurn(fixture, load, sides[0]?.side as Side, seconds, (pids, body) => profile(pids, file, body));
  }
  return { load, sides: sides.map((each) => summarize(each.side, each.turns)) };
}

function listSides({ ours, otherCheckout, peers }: Fixture, load: Load): Side[] {
  const { state, targetBeforeSnapshot: target } = load;
  const place = load.isForwarded ? 'forwarded' : 'owner';
  const sides: Side[] = [{ name: 'Archipelago', role: 'ours', access: ours[place], state, needsWarmUp: true }];
  for (const name of load.peers) {
    const access = peers[name];
    if (access !== undefined) sides.push({ name, role: 'peer', access, state, needsWarmUp: name === 'owner' });
  }
  const reference = { role: 'reference', needsWarmUp: true } as const;
  if (target !== undefined)
    sides.push({ ...reference, name: 'before the snapshot', target, access: ours[place], state: 'written' });
  if (otherCheckout !== null) sides.push({ ...reference, name: 'other checkout', access: otherCheckout[place], state });
  return sides;
}

async function runTurn(
  fixture: Fixture,
  load: Load,
  { access, state }: Side,
  seconds: number,
  wrap: Wrapper = (_, body) => body(),
): Promise<Figures> {
  const { disks, files } = await fixture.supply.provide(access, state, load.sizeBytes);
  const [disk] = disks;
  if (load.pageCache !== undefined) await setPageCache(files, load.pageCache);
  const limit = {
    timed: ['--time_based', `--runtime=${seconds * 1000}ms`],
    once: [`--runtime=${seconds * 1000}ms`],
    whole: [],
  };
  const fio = [`--size=${load.sizeBytes}`, ...limit[load.length], ...load.fio];
  const measured = () => wrap(access.pids(disk), () => measure(fixture, access, disks, fio));
  const figures = await (access.around?.(disk, measured) ?? measured());
  // Dirty pages that one side leaves would be written back during the next side's run.
  if (access.uri !== undefined) await withNbd(access.uri(disk), (client) => client.flush());
  return figures;
}

async function measure(
  fixture: Fixture,
  access: Access,
  disks: readonly [Disk, ...Disk[]],
  fio: readonly string[],
): Promise<Figures> {
  const opening = access.isInClient ? await runCounted(fixture, access, disks, ONE_READ) : null;
  const total = await runCounted(fixture, access, disks, fio);
  const { read, write, sync } = total.result;
  const { iops, total_ios: requests, clat_ns: latency } = write.total_ios > 0 ? write : read;
  const perRequest = (key: 'cpuUs' | 'operations' | 'bytes') =>
    Math.max(0, total[key] - (opening?.[key] ?? 0)) / requests;
  const flushNs = fio.includes('--fsync=1') ? p99Ns(sync.lat_ns) : 0;
  return {
    iops,
    p99Ms: (p99Ns(latency) + flushNs) / 1e6,
    cpuUs: perRequest('cpuUs'),
    storeOperations: perRequest('operations'),
    storeBytes: perRequest('bytes'),
  };
}

async function runCounted(
  { signal, count }: Fixture,
  access: Access,
  disks: readonly [Disk, ...Disk[]],
  fio: readonly string[],
) {
  const pids = access.pids(disks[0]);
  const readCpu = () =>
    access.isInClient ? exitedChildrenCpuSeconds() : pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  const [before, cpuBefore] = [await count(), readCpu()];
  const targets = disks.map((disk) => access.target(disk));
  const result = await runFio(signal, targets, fio);
  const [cpuAfter, after] = [readCpu(), await count()];
  return {
    result,
    cpuUs: (cpuAfter - cpuBefore) * 1e6,
    operations: after.operations - before.operations,
    bytes: after.bytes - before.bytes,
  };
}

function p99Ns(latency: FioResult['sync']['lat_ns']): number {
  return latency.percentile?.['99.000000'] ?? Number.NaN;
}

function summarize(side: Side, turns: readonly Figures[]): SideResult {
  const middle = (key: keyof Figures) => median(turns.map((turn) => turn[key]));
  return {
    ...side,
    iopsByTurn: turns.map(({ iops }) => iops),
    iops: middle('iops'),
    p99Ms: middle('p99Ms'),
    cpuUs: middle('cpuUs'),
    storeOperations: middle('storeOperations'),
    storeBytes: middle('storeBytes'),
  };
}

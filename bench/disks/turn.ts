/** Runs one turn of a load on one side, and counts its costs. */
import { eventually } from '../../chaos/process/wait.ts';
import { cpuSeconds, exitedChildrenCpuSeconds } from '../support/cpu.ts';
import { type FioResult, runFio, startFio } from '../support/fio.ts';
import { pssMib } from '../support/memory.ts';
import { withNbd } from '../support/nbd.ts';
import type { Access, Disk } from './backend.ts';
import type { Fixture } from './fixture.ts';
import { type CacheState, type DatabaseLoad, type FioLoad, type Load, MIB } from './loads.ts';
import { setPageCache, type TurnDisks } from './supply.ts';

const ONE_READ = ['--rw=read', '--bs=4k', '--number_ios=1'];
/** A turn that overruns by this much fails, so that the remaining loads still run. */
const OVERRUN_MS = 60_000;
/** A neighbor's stream has reached its rate once the store has moved this much. */
const STREAM_RAMP_BYTES = 64 * MIB;

interface Costs {
  readonly cpuUs: number;
  readonly storeOperations: number;
  readonly storeBytes: number;
}

/** The costs are per request or transaction. A figure that a load does not have is NaN. */
export interface Figures extends Costs {
  /** Requests or transactions per second. */
  readonly rate: number;
  readonly p99Ms: number;
  readonly streamBytesPerSecond: number;
  /** Only for the loads of the disk cache. */
  readonly hitRatio?: number;
  readonly memoryMib?: number;
  /** Only for the loads of the write log. `rate` includes this time. */
  readonly drainMs?: number;
  readonly writtenBytesPerDisk?: number;
}

interface Sample extends Pick<Figures, 'rate' | 'p99Ms' | 'drainMs' | 'writtenBytesPerDisk'> {
  readonly requests: number;
}

/** Surrounds the measured part of a turn. */
type Wrapper = (pids: readonly number[], body: () => Promise<Figures>) => Promise<Figures>;

const NO_COSTS: Costs = { cpuUs: 0, storeOperations: 0, storeBytes: 0 };

export class TurnRunner {
  private readonly fixture: Fixture;
  private readonly load: Load;
  private readonly access: Access;
  /** The costs of starting fio and opening the disks, if fio serves them. */
  private openingCosts: Costs | null = null;

  constructor(fixture: Fixture, load: Load, access: Access) {
    this.fixture = fixture;
    this.load = load;
    this.access = access;
  }

  run(seconds: number, wrap: Wrapper = (_, body) => body()): Promise<Figures> {
    const { load } = this;
    return 'fio' in load ? this.runFioTurn(load, seconds, wrap) : this.runDatabaseTurn(load, seconds, wrap);
  }

  private async runDatabaseTurn(load: DatabaseLoad, seconds: number, wrap: Wrapper): Promise<Figures> {
    const { disk, server } = await this.fixture.databases.provide(this.access);
    if (load.takesSnapshot) await disk.snapshot();
    await this.drain([disk]);
    const signal = this.startDeadline(seconds);
    const figures = await wrap(this.access.pids(disk), () =>
      this.measure([disk], () => server.runTransactions(seconds * load.transactionsPerSecond, signal)),
    );
    await server.checkpoint(signal);
    await this.drain([disk]);
    return figures;
  }

  private async runFioTurn(load: FioLoad, seconds: number, wrap: Wrapper): Promise<Figures> {
    const { access, fixture } = this;
    const { disks, files } = await fixture.supply.provide(access, load.state, load.sizeBytes);
    const [disk] = disks;
    const runJobs = async (fio: readonly string[]) => {
      const targets = disks.map((each) => access.target(each));
      const result = await runFio(this.startDeadline(seconds), targets, fio);
      return {
        ...toSample(result, fio.includes('--fsync=1')),
        writtenBytesPerDisk: result.write.io_bytes / disks.length,
      };
    };
    if (access.isInClient) this.openingCosts ??= await this.count(disk, () => runJobs(ONE_READ));
    if (load.takesSnapshot) await disk.snapshot();
    await this.drain(disks);
    if (load.pageCache !== undefined) await setPageCache(files, load.pageCache);
    const runtime = `--runtime=${Math.round(seconds * 1000)}ms`;
    const limit = { timed: ['--time_based', runtime], once: [runtime], whole: [] }[load.length];
    const guest = () => runJobs([`--size=${load.sizeBytes}`, ...limit, ...load.fio]);
    const measured = () =>
      wrap(access.pids(disk), () =>
        load.stream ? this.measureWithStream(load.sizeBytes, load.stream, guest) : this.measure(disks, guest),
      );
    const figures = await (load.diskCache === undefined
      ? (access.around?.(disk, measured) ?? measured())
      : this.measureWithCache(load, load.diskCache, disk, measured));
    // Dirty pages that one side leaves would be written back during the next side's run.
    if (access.uri !== undefined) await withNbd(access.uri(disk), (client) => client.flush());
    return figures;
  }

  private async measureWithCache(load: FioLoad, state: CacheState, disk: Disk, measured: () => Promise<Figures>) {
    const { diskCache } = this.access;
    const counted = async (): Promise<Figures> => {
      const before = await diskCache?.counts();
      const figures = await measured();
      const after = await diskCache?.counts();
      const [hits, misses] = before && after ? [after.hits - before.hits, after.misses - before.misses] : [0, 0];
      const [pid] = this.access.pids(disk);
      return { ...figures, hitRatio: hits / (hits + misses), ...(pid !== undefined && { memoryMib: pssMib(pid) }) };
    };
    const neighbor = async () => (await this.fixture.supply.provide(this.access, 'neighbor', load.sizeBytes)).disks[0];
    return diskCache?.inState(state, load, disk, neighbor, counted) ?? counted();
  }

  /**
   * The stream has its own fio process, as a second VM would. In one process, both images would share librados'
   * threads. The costs of the two guests cannot be separated.
   */
  private async measureWithStream(
    sizeBytes: number,
    fio: readonly string[],
    guest: () => Promise<Sample>,
  ): Promise<Figures> {
    const { supply, count, signal } = this.fixture;
    const { disks } = await supply.provide(this.access, 'neighbor', sizeBytes);
    const rampEndBytes = (await count()).bytes + STREAM_RAMP_BYTES;
    const stop = startFio(this.access.target(disks[0]), [`--size=${sizeBytes}`, ...fio]);
    const hasRamped = async () => signal.aborted || (await count()).bytes >= rampEndBytes;
    const sample = eventually('the stream runs', hasRamped, OVERRUN_MS).then(guest);
    const { read, write } = await sample.then(stop, stop);
    return {
      ...(await sample),
      ...mapCosts(() => Number.NaN),
      streamBytesPerSecond: read.bw_bytes + write.bw_bytes,
    };
  }

  private async measure(disks: TurnDisks['disks'], guest: () => Promise<Sample>): Promise<Figures> {
    const { latencyMs, includesDrain } = this.load;
    const work = includesDrain ? async () => this.addDrain(disks, await guest()) : guest;
    const total = await this.count(disks[0], latencyMs ? () => this.fixture.withLatency(latencyMs, work) : work);
    const opening = this.openingCosts ?? NO_COSTS;
    const costs = mapCosts((key) => Math.max(0, total[key] - opening[key]) / total.requests);
    return { ...total, ...costs, streamBytesPerSecond: Number.NaN };
  }

  /** Drains the disks, and spreads the guest's requests over its own time and that of the drain. */
  private async addDrain(disks: readonly Disk[], sample: Sample): Promise<Sample> {
    if (this.access.backend.drain === undefined) return sample;
    const startedMs = performance.now();
    await this.drain(disks);
    const drainMs = performance.now() - startedMs;
    return { ...sample, drainMs, rate: sample.requests / (sample.requests / sample.rate + drainMs / 1000) };
  }

  private async drain(disks: readonly Disk[]): Promise<void> {
    if (this.load.includesDrain) await Promise.all(disks.map((disk) => this.access.backend.drain?.(disk)));
  }

  /** Returns the total costs. */
  private async count(disk: Disk, guest: () => Promise<Sample>): Promise<Sample & Costs> {
    const before = await this.readCounters(disk);
    const sample = await guest();
    const after = await this.readCounters(disk);
    return { ...sample, ...mapCosts((key) => after[key] - before[key]) };
  }

  private async readCounters(disk: Disk): Promise<Costs> {
    const seconds = this.access.isInClient
      ? exitedChildrenCpuSeconds()
      : this.access.pids(disk).reduce((sum, pid) => sum + cpuSeconds(pid), 0);
    const { operations, bytes } = await this.fixture.count();
    return { cpuUs: seconds * 1e6, storeOperations: operations, storeBytes: bytes };
  }

  private startDeadline(seconds: number): AbortSignal {
    return AbortSignal.any([this.fixture.signal, AbortSignal.timeout(Math.round(seconds * 1000) + OVERRUN_MS)]);
  }
}

function mapCosts(compute: (key: keyof Costs) => number): Costs {
  return { cpuUs: compute('cpuUs'), storeOperations: compute('storeOperations'), storeBytes: compute('storeBytes') };
}

function toSample({ read, write, sync }: FioResult, isEachFlushed: boolean): Sample {
  const { clat_ns: latency } = write.total_ios > read.total_ios ? write : read;
  const [rate, requests] = [read.iops + write.iops, read.total_ios + write.total_ios];
  return { rate, requests, p99Ms: (p99Ns(latency) + (isEachFlushed ? p99Ns(sync.lat_ns) : 0)) / 1e6 };
}

function p99Ns(latency: FioResult['sync']['lat_ns']): number {
  return latency.percentile?.['99.000000'] ?? Number.NaN;
}

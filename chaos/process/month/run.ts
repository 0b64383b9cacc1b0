/** The month soak: a site starts on the previous version, runs for the days of its plan, is lost, and is restored. */
import { setMaxListeners } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { Prng } from '../../../src/base/index.ts';
import type { CephCluster } from '../../ceph/cluster.ts';
import { type Cluster, prepareCluster } from '../cluster.ts';
import { type AtEnd, Ending } from '../ending.ts';
import { crashesOf, saveLogs } from '../node-logs.ts';
import { LAUNCHER } from '../programs.ts';
import { previousLauncher } from '../released.ts';
import type { SoakOptions, SoakResult } from '../soak.ts';
import { type Cloud, type CloudContext, createCloud, spendDay } from './cloud.ts';
import { commandsOf } from './commands.ts';
import { DailyFaults } from './faults/index.ts';
import { Figures } from './figures/index.ts';
import { WHOLE_DISK } from './guests/disk.ts';
import { Phases } from './phases.ts';
import { type Plan, planFor } from './plan.ts';
import { restoreSite, takeLastBackup } from './restore.ts';
import { type Site, startSite } from './site.ts';
import { promoteStandby } from './standby.ts';

/** Per checker and day. Further violations are only counted. */
const MAX_PRINTED = 5;
/** Faults kill only whole hosts, so no node has a reason to restart one of its processes. */
const CRASH = /stopping: unexpected error|has exited: restarting it/;

export async function runMonth(options: SoakOptions): Promise<SoakResult> {
  const loss = new Ending();
  const directory = mkdtempSync(join(tmpdir(), 'month-'));
  options.atEnd(() => rmSync(directory, { recursive: true, force: true }));
  options.atEnd(() => loss.run());
  const standby = await prepareCluster(options.atEnd);
  const launcher = await previousLauncher();
  standby.launcher = launcher;
  return new MonthRun(options, await startSite(loss.add, launcher), standby, directory).run(loss);
}

class MonthRun implements CloudContext {
  readonly cluster: Cluster;
  readonly ceph: CephCluster;
  readonly standby: Cluster;
  readonly directory: string;
  readonly diskBackups: CloudContext['diskBackups'];
  readonly siteBackups: CloudContext['siteBackups'];
  readonly seed: number;
  readonly plan: Plan;
  readonly signal: AbortSignal;
  readonly atEnd: AtEnd;
  readonly note: (line: string) => void;
  readonly faults: DailyFaults;
  readonly request: AdminRequest;
  readonly figures: Figures;
  readonly phases: Phases;
  day = 0;
  maxLatencyMs = 0;
  private cloud: Cloud | null = null;
  private readonly prng: Prng;
  private readonly ended = new AbortController();
  private readonly counts: Record<string, number> & { violations: number } = { violations: 0 };
  private readonly savedLogs = new Map<Cluster, string>();

  constructor(
    { seed, minutes, signal, atEnd, note }: SoakOptions,
    { cluster, ceph }: Site,
    standby: Cluster,
    directory: string,
  ) {
    this.cluster = cluster;
    this.ceph = ceph;
    this.standby = standby;
    this.directory = directory;
    this.diskBackups = { name: 'disks', target: join(directory, 'disk-backups') };
    this.siteBackups = { name: 'site', target: join(directory, 'site-backups') };
    this.seed = seed;
    this.plan = planFor(minutes);
    this.signal = AbortSignal.any([signal, this.ended.signal]);
    // Each guest's connection listens.
    setMaxListeners(0, this.signal);
    this.atEnd = atEnd;
    this.note = note;
    this.prng = new Prng(seed);
    this.faults = new DailyFaults(this, this.prng.fork());
    this.request = commandsOf(this, this.faults);
    this.figures = new Figures(this);
    this.phases = new Phases(this);
  }

  get days(): number {
    return this.plan.days;
  }

  get guestRequests(): number {
    return this.counts['guestRequests'] ?? 0;
  }

  get liveBytes(): number {
    const { fleet, database, tenants } = this.cloud!;
    return fleet.disks.length * WHOLE_DISK.length + database.usedBytes + tenants.liveBytes;
  }

  readonly count = (name: string, amount = 1): number => {
    this.counts[name] = (this.counts[name] ?? 0) + amount;
    return this.counts[name];
  };

  readonly violation = (checker: string, message: string): void => {
    // An interruption fails whatever is in flight.
    if (this.signal.aborted) return;
    this.counts.violations++;
    if (this.count(`violations.${checker}.day${this.day}`) > MAX_PRINTED) return;
    const fault = this.faults.since(performance.now())[0]?.kind ?? 'none';
    this.note(`VIOLATION (${checker}) on day ${this.day} at ${new Date().toISOString()}, fault ${fault}: ${message}`);
  };

  /** `loss` kills the nodes and Ceph, and deletes their data. */
  async run(loss: Ending): Promise<SoakResult> {
    const { phases } = this;
    let { cluster } = this;
    try {
      const cloud = await this.spendDays(loss.add);
      const backup = await phases.require('last backup', () => takeLastBackup(this, cloud));
      await this.faults.stop();
      this.inspectLogs(cluster);
      await phases.require('loss', () => loss.run());
      await phases.run('promotion', () => promoteStandby(this, backup.followed.states, backup.followed.transactions));
      const site = await phases.require('new site', () => startSite(this.atEnd, LAUNCHER));
      ({ cluster } = site);
      await restoreSite(this, cloud, backup, site);
      phases.print('the disaster');
    } catch (error) {
      this.violation('liveness', `the month cannot continue: ${(error as Error).stack}`);
    }
    this.inspectLogs(cluster);
    this.inspectLogs(this.standby);
    this.ended.abort();
    for (const logs of this.savedLogs.values()) {
      if (this.counts.violations > 0) this.note(`the logs of the nodes are in ${logs}`);
      else rmSync(logs, { recursive: true });
    }
    return this.counts;
  }

  private async spendDays(atLoss: AtEnd): Promise<Cloud> {
    this.cloud = await createCloud(this, this.prng.fork(), atLoss);
    this.phases.print(`the setup in ${this.cluster.directory}`);
    while (this.day < this.days) {
      this.day = this.count('days');
      await spendDay(this, this.cloud);
      this.phases.print(`day ${this.day} (guest latency up to ${Math.round(this.maxLatencyMs)} ms)`);
      this.maxLatencyMs = 0;
    }
    this.figures.finish();
    return this.cloud;
  }

  private inspectLogs(cluster: Cluster): void {
    if (this.savedLogs.has(cluster)) return;
    for (const crash of crashesOf(cluster, CRASH)) this.violation('crash', crash);
    this.savedLogs.set(cluster, saveLogs(cluster));
  }
}

/** The product's schedules. Their cron time never comes; the operator starts one run each day. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { expectSame, isExplained, poll, STEADY_NODE } from './commands.ts';
import { DATABASE } from './guests/database.ts';
import { type Disk, recordStates, type States } from './guests/disk.ts';
import { type Fleet, type FleetContext, SNAPSHOTS, WITH_BACKUPS, WITH_SNAPSHOTS } from './guests/fleet.ts';

/** With the next run half a day away, each run verifies about a seventh of its target. */
const VERIFY_DAYS = 4;
/** The leader removes the snapshots of a killed backup within two sweeps. */
const SWEPT_MS = 30_000;
const PRUNE_MS = 30_000;

/** One successful run, and the states of the busy disks meanwhile. */
interface Capture {
  readonly startedAt: string;
  readonly states: ReadonlyMap<Disk, States>;
}

export class Schedules {
  readonly keyFile: string;
  readonly cron = `0 ${(new Date().getUTCHours() + 12) % 24} * * *`;
  /** The states of the busy disks during their last backups. */
  backedUpStates: Capture['states'] = new Map();
  private readonly month: FleetContext;
  private readonly fleet: Fleet;
  private readonly snapshots: Capture[] = [];
  private readonly lastStarts = new Map<string, string>();
  /** For each volume, the site backups during all of which it has existed. */
  private readonly siteBackupCounts = new Map<string, number>();

  constructor(month: FleetContext, fleet: Fleet) {
    this.month = month;
    this.fleet = fleet;
    this.keyFile = join(month.directory, 'backup.key');
  }

  async create(): Promise<void> {
    const { request, plan, diskBackups, siteBackups } = this.month;
    const { cron } = this;
    await request('createSchedule', {
      body: { name: SNAPSHOTS, labels: WITH_SNAPSHOTS, cron, keep: plan.keptSnapshots },
    });
    await request('createSchedule', {
      body: { ...diskBackups, labels: WITH_BACKUPS, cron, keep: plan.keptBackups },
    });
    const key = randomBytes(32);
    writeFileSync(this.keyFile, key, { mode: 0o600 });
    const settings = { cron, keep: plan.keptBackups, verifyDays: VERIFY_DAYS };
    await request('createSchedule', { body: { ...siteBackups, ...settings, all: true, key: key.toString('base64') } });
  }

  /** `repaired` resolves when the day's fault has ended. */
  async takeSnapshots(repaired: Promise<void>): Promise<void> {
    const { result, states } = await recordStates(this.fleet.busy, () => this.run(SNAPSHOTS, repaired));
    if (this.snapshots.push({ startedAt: result, states }) > this.month.plan.keptSnapshots) this.snapshots.shift();
  }

  /** Also restores one of the new backups, and compares it. */
  async backUpDisks(repaired = Promise.resolve()): Promise<void> {
    const { request, cluster, day, diskBackups, faults, plan, violation } = this.month;
    const startedMs = performance.now();
    const { target } = diskBackups;
    const disk = this.fleet.busy[day % this.fleet.busy.length]!;
    // A fault of the target starts runs of its own.
    const { states } = await recordStates(this.fleet.busy, () =>
      Promise.all([this.run(diskBackups.name, repaired), repaired]),
    );
    this.backedUpStates = states;
    const { clusterId } = loadConfig(nodePaths(cluster.directory, STEADY_NODE).config);
    // The next run repeats a prune that a fault has interrupted.
    const isPruneInterrupted = !(await this.awaitPrune(diskBackups.name)) && faults.since(startedMs).length > 0;
    const maxBackups = plan.keptBackups + (isPruneInterrupted ? 1 : 0);
    const all = await request('listBackups', { query: { target, volume: disk.name } });
    // The standby's own backups from the switch stay.
    const backups = all.backups.filter((backup) => backup.clusterId === clusterId);
    if (backups.length < Math.min(day, plan.keptBackups) || backups.length > maxBackups)
      violation('state', `${disk.name} has ${backups.length} backups`);
    const name = `${disk.name}-restored`;
    await request('restoreBackup', { body: { target, id: backups.at(-1)!.id, name } });
    await disk.verifyCopy(cluster.uri(name, STEADY_NODE), states.get(disk)!);
    await request('removeVolume', { name, query: { permanent: true } });
  }

  /** `repaired` is given for a run during the workday, when disks come and go. */
  async backUpSite(repaired = Promise.resolve()): Promise<void> {
    const before = this.fleet.disks;
    await this.run(this.month.siteBackups.name, repaired);
    for (const { name } of [DATABASE, ...this.fleet.disks.filter((disk) => before.includes(disk))])
      this.siteBackupCounts.set(name, (this.siteBackupCounts.get(name) ?? 0) + 1);
  }

  /** Checks the retention, and removes the backups of removed disks, because `--keep-removed` counts real days. */
  async auditSiteBackups(): Promise<void> {
    const { request, violation, siteBackups, plan } = this.month;
    const { target } = siteBackups;
    const { backups, unreadable } = await request('listBackups', { query: { target } });
    if (unreadable.length > 0) violation('state', `unreadable backups: ${JSON.stringify(unreadable)}`);
    const counts = countEach(backups.map(({ volume }) => volume));
    for (const [volume, runs] of this.siteBackupCounts) {
      const count = counts.get(volume) ?? 0;
      if (count < Math.min(runs, plan.keptBackups) || count > plan.keptBackups)
        violation('state', `${volume} has ${count} site backups after ${runs} runs`);
    }
    const names = this.volumeNames();
    const obsolete = backups.filter(({ volume }) => !names.has(volume));
    if (obsolete.length > 0) await request('removeBackups', { body: { target, ids: obsolete.map(({ id }) => id) } });
    for (const { volume } of obsolete) this.siteBackupCounts.delete(volume);
  }

  /** Checks the list of volumes, the retention of snapshots, and the bytes of the oldest and newest ones. */
  async auditSnapshots(): Promise<void> {
    const { request, violation } = this.month;
    const expected = [DATABASE, ...this.fleet.disks].map(({ name }) => name);
    expectSame(this.month, 'volumes', countEach(await this.listNames('volume')), countEach(expected));
    const deadlineMs = performance.now() + SWEPT_MS;
    const surplus = await poll(
      () => this.findSurplusSnapshots(),
      (names) => names.length === 0 || performance.now() > deadlineMs,
    );
    if (surplus.length > 0) violation('state', `surplus snapshots among ${surplus.slice(0, 20).join(', ')}`);
    await this.verifySnapshots();
    // Scrubs verify only hashed snapshots.
    if (this.fleet.template !== null) await request('hashSnapshot', { name: this.fleet.template.snapshot });
  }

  /** After a failback, the earlier snapshots belong to the replaced volumes. Checks them once more, and forgets them. */
  async retireSnapshots(): Promise<void> {
    await this.verifySnapshots();
    this.snapshots.length = 0;
    this.fleet.template = null;
  }

  /** A run that a standby follows waits only briefly for its prune. Returns false if the prune does not end in time. */
  private async awaitPrune(name: string): Promise<boolean> {
    const deadlineMs = performance.now() + PRUNE_MS;
    const hasEnded = async () => (await this.month.request('scheduleInfo', { name })).unfinishedSweep === undefined;
    return poll(hasEnded, (isOver) => isOver || performance.now() > deadlineMs);
  }

  private async verifySnapshots(): Promise<void> {
    const { cluster, day } = this.month;
    for (const { startedAt, states } of new Set([this.snapshots[0]!, this.snapshots.at(-1)!])) {
      for (const [place, [disk, candidates]] of [...states].entries()) {
        const snapshot = `${disk.name}@${SNAPSHOTS}-${startedAt.replace(/[-:]|\.\d+/g, '')}`;
        const content = await disk.verifyCopy(cluster.uri(snapshot, cluster.names[place % 3]!), candidates);
        if (content === null) continue;
        // A snapshot never changes.
        candidates.splice(0, Infinity, content);
        if (place === day % states.size) this.fleet.template = { snapshot, content };
      }
    }
  }

  private async findSurplusSnapshots(): Promise<string[]> {
    const volumes = this.volumeNames();
    const groups = Map.groupBy(await this.listNames('snapshot'), (name) => name.split('-')[0]!);
    return [...groups].flatMap(([prefix, names]) => {
      const [volume, kind] = prefix.split('@');
      // The others are the base snapshots of the two targets.
      const limit = kind === SNAPSHOTS ? this.month.plan.keptSnapshots : 2;
      return volumes.has(volume!) && names.length <= limit ? [] : names;
    });
  }

  private async listNames(kind: string): Promise<string[]> {
    const views = await this.month.request('listVolumes', { query: { fields: 'name,kind' } });
    return views.filter((view) => view.kind === kind).map(({ name }) => name);
  }

  private volumeNames(): Set<string> {
    return new Set([DATABASE, ...this.fleet.disks, this.fleet.trashed].flatMap((disk) => disk?.name ?? []));
  }

  /** Returns the start of the run. One that a fault has failed is repeated once, as it would be within a real day. */
  private async run(name: string, repaired: Promise<void>): Promise<string> {
    const { count, violation, faults, diskBackups } = this.month;
    const startedMs = performance.now();
    const previous = this.lastStarts.get(name);
    const first = await this.attempt(name, false);
    if (first.startedAt === previous) violation('schedule', `${name} has not run`);
    if (first.ok) return first.startedAt;
    const lacksTarget =
      name === diskBackups.name && faults.since(startedMs).some(({ kind }) => kind === 'backup-target');
    const unexplained = first.failures.filter(({ error }) => !isExplained(faults, startedMs, error.code));
    if (unexplained.length > 0 && !lacksTarget) violation('schedule', `${name} failed: ${JSON.stringify(unexplained)}`);
    await repaired;
    count('repeatedRuns');
    const second = await this.attempt(name, true);
    if (!second.ok) violation('schedule', `${name} failed without a fault: ${JSON.stringify(second.failures)}`);
    return second.startedAt;
  }

  private async attempt(name: string, failed: boolean) {
    const { request, count } = this.month;
    await request('runSchedule', { name, query: { failed } }).catch((error: unknown) => {
      // An earlier attempt has started the run, or the leader has already repeated it.
      const codes = failed ? ['in-use', 'conflict'] : ['in-use'];
      if (!(error instanceof ArchipelagoError && codes.includes(error.code))) throw error;
    });
    const { lastRun } = await poll(
      () => request('scheduleInfo', { name }),
      ({ runningSince }) => runningSince === null,
    );
    count(name === SNAPSHOTS ? 'prunedSnapshots' : 'prunedBackups', lastRun!.pruned);
    this.lastStarts.set(name, lastRun!.startedAt);
    return lastRun!;
  }
}

function countEach(names: readonly string[]): Map<string, number> {
  return new Map([...Map.groupBy(names, String)].map(([name, { length }]) => [name, length]));
}

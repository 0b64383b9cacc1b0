/** Two clusters with one clock and one target, and the model of their volumes and backups. */
import type { VolumeId } from '../../../../src/base/index.ts';
import { currentReplicas, type ReplicaRecord, type Schedule } from '../../../../src/registry/index.ts';
import { Cluster } from '../cluster/cluster.ts';
import type { Settings } from '../cluster/config.ts';
import { Time } from '../cluster/time.ts';
import { Run } from '../run.ts';
import type { Image } from './images.ts';
import type { JobProcess } from './jobs.ts';

export const SCHEDULE = 'mirror';

export interface Volume {
  readonly id: VolumeId;
  name: string;
  labels: Readonly<Record<string, string>>;
  image: Image;
  /** The schedule has covered it without a gap since then. Infinite while it does not. */
  coveredSinceMs: number;
}

/** The snapshots that one request has taken. */
export interface Instant {
  /** Orders the instants of both sites. */
  readonly number: number;
  readonly atMs: number;
  readonly images: ReadonlyMap<VolumeId, Image>;
}

export interface Capture {
  readonly volumeId: VolumeId;
  readonly instant: Instant;
}

export const imageOf = ({ volumeId, instant }: Capture): Image => instant.images.get(volumeId)!;

export class Site extends Run {
  readonly name: string;
  readonly pair: Pair;
  readonly volumes = new Map<VolumeId, Volume>();
  /** By the id of the snapshot. */
  readonly groupSnapshots = new Map<string, Capture>();
  readonly processes = new Set<JobProcess>();
  /** While the target is unreachable, requests either fail or wait for its return. */
  outage: { readonly fails: boolean; readonly end: PromiseWithResolvers<void> } | null = null;
  /** Precedes each request of its job processes, as a slow link or a full store would. */
  intercept: ((process: JobProcess, request: string) => unknown) | null = null;
  /** By `startedAt`, which is ahead of the clock if runs follow each other within a second. */
  readonly runStartsMs = new Map<string | undefined, number>();
  /** The start of its time as the primary. */
  primarySinceMs = 0;
  /** The model knows the content of a snapshot only if no change overlaps its request. */
  changing: Promise<unknown> | null = null;
  readonly snapshotting = new Set<Promise<unknown>>();

  constructor(name: string, pair: Pair, cluster: Cluster, first?: Site) {
    super(cluster, first);
    this.name = name;
    this.pair = pair;
  }

  get schedule(): Schedule | undefined {
    return [...this.registry.schedules.values()].find(({ name }) => name === SCHEDULE);
  }

  get replicas(): ReplicaRecord[] {
    const { standby } = this.registry;
    return standby === null ? [] : [...currentReplicas(this.registry.replicas(), standby).values()];
  }

  get coveredVolumes(): Volume[] {
    return [...this.volumes.values()].filter(({ coveredSinceMs }) => coveredSinceMs < Infinity);
  }

  recordRunStart(): void {
    const startedAt = this.schedule?.runningSince;
    if (startedAt && !this.runStartsMs.has(startedAt)) this.runStartsMs.set(startedAt, this.pair.nowMs);
  }

  override note(event: string, details = ''): void {
    super.note(event, `[${this.name}] ${details}`);
  }

  override uniqueNumber(): number {
    return ++this.pair.lastNumber;
  }

  /** Runs `work`, which changes volumes and their model, between two snapshots. */
  async change<Result>(work: () => Promise<Result>): Promise<Result> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.changing = promise;
    try {
      await this.succeed(Promise.allSettled(this.snapshotting));
      return await work();
    } finally {
      this.changing = null;
      resolve();
    }
  }

  /** Returns false if the condition is still not met after this time. */
  async passUntil(isMet: () => boolean, withinMs: number): Promise<boolean> {
    const endMs = this.pair.nowMs + withinMs;
    for (let stepMs = 20; !isMet() && this.pair.nowMs < endMs; stepMs = Math.min(2 * stepMs, 1000))
      await this.cluster.time.pass(stepMs);
    return isMet();
  }

  async expectWithin(seconds: number, what: string, isMet: () => boolean): Promise<void> {
    if (await this.passUntil(isMet, seconds * 1000)) return;
    const problem = this.registry.standby?.problem?.message ?? 'no problem';
    this.violate('available', `site ${this.name} lacks ${what} after ${seconds} s; its standby has ${problem}`);
  }
}

export class Pair {
  readonly time = new Time();
  readonly sites: readonly [Site, Site];
  primary: Site;
  /** It follows the primary, except between a promotion and its return. */
  secondary: Site;
  /** By backup id, from the start of each backup on. */
  readonly backups = new Map<string, Capture>();
  /** Suspends the next process that reaches a matching request. */
  trap: ((process: JobProcess, request: string) => boolean) | null = null;
  /** The first violation or crash in the background, where the product would catch it. */
  failure: unknown = null;
  lastNumber = 0;

  constructor(settings: Settings) {
    const clusterOf = (name: string) => new Cluster({ ...settings, clusterId: name.repeat(32) }, this.time);
    this.primary = new Site('a', this, clusterOf('a'));
    this.secondary = new Site('b', this, clusterOf('b'), this.primary);
    this.sites = [this.primary, this.secondary];
  }

  get nowMs(): number {
    return this.time.scheduler.nowMs;
  }

  get isFollowing(): boolean {
    return this.secondary.cluster.nodes.size > 0 && this.secondary.registry.standby?.promotion === null;
  }
}

/** One run of the model scenario: the cluster, the model, the history, and what operations need to act on them. */

import { ArchipelagoError, type ErrorCode, Prng, type VolumeId } from '../../../src/base/index.ts';
import type { Registry } from '../../../src/registry/index.ts';
import { Violation } from '../../checkers/checker.ts';
import { cellsWithin } from './cells.ts';
import type { Cluster, NodeCall } from './cluster/cluster.ts';
import type { Node } from './cluster/node.ts';
import type { RegistryState } from './cluster/registry-log.ts';
import { Model } from './model.ts';

/** The properties that a run checks. */
export type Property =
  /** A read returns acknowledged data or an error: never zeros, 404 or older data. */
  | 'correct-or-error'
  /** What the store had can be read once the fault is over. */
  | 'nothing-removed'
  /** Names, sizes, labels and users are those of the newest registry state that is left. */
  | 'newest-state-wins'
  | 'dry-run-is-the-plan'
  /** Concurrent and retried object requests take effect once, in some order. */
  | 'exactly-once'
  /** A check finds no problem in a sound index, and a repair loses only the key ranges that it prints. */
  | 'repair-loses-only-damage'
  /**
   * What an account without users has left passes to a new user only with `--reuse`, unless a recovery has lost its
   * users.
   */
  | 'closed-account-stays-closed'
  /** A protected or attached disk is not destroyed, a trashed one is not served, and a restore does not overwrite. */
  | 'refused'
  /** An acknowledged backup stays complete until its removal, and a site returns with its settings and relations. */
  | 'restorable'
  /** The replicas of a group show one instant. */
  | 'one-instant'
  /** A replica is never older than its predecessor, or than the applied run. */
  | 'never-older'
  /** The leader skips a periodic GC scan only if that would delete nothing. */
  | 'skips-no-garbage'
  /** A request fails only because of a fault. */
  | 'available';

export interface Operation {
  readonly name: string;
  readonly weight: number;
  /**
   * Operations that set up the states in which this one is most likely to go wrong. The plan puts some of them right
   * before it.
   */
  readonly prelude?: readonly string[];
  /** Does nothing if the model has nothing to act on. An operation that acts calls `Run.note`. */
  perform(run: Run): Promise<unknown>;
}

export interface BackupFile {
  readonly bytes: Uint8Array;
  readonly state: RegistryState;
}

export const FAILED = Symbol('failed');

export class Run {
  readonly cluster: Cluster;
  readonly model = new Model();
  readonly history: string[] = [];
  readonly counts: Record<string, number> = {};
  /** What `cluster backup` has written. */
  backupFiles: BackupFile[] = [];
  /** A surviving node has the registry up to this position at least: it had joined by then. */
  joinedAt = 0;
  /** Between a recovery and the end of `gc adopt`. */
  isRecovering = false;
  /**
   * Logs and snapshots that are damaged, or that garbage collection was entitled to delete. Requests for them may fail.
   */
  readonly damaged = new Set<VolumeId>();
  /** Requests that are still in the network, and must have no effect when they arrive. */
  readonly lateCalls: NodeCall[] = [];
  /** Each step has its own, so that leaving out a step changes the others as little as possible. */
  random = new Prng(0);
  private lastNumber = 0;

  /** The run of a second site shares the history and the backup target of the first. */
  constructor(cluster: Cluster, first?: Run) {
    this.cluster = cluster;
    cluster.onWarning = (text) => this.remark(text);
    if (first === undefined) return;
    this.history = first.history;
    this.counts = first.counts;
    this.random = first.random;
    this.lastNumber = first.lastNumber;
    this.model.target = first.model.target;
  }

  get registry(): Registry {
    return this.cluster.log.registry;
  }

  get position(): number {
    return this.cluster.log.last.position;
  }

  /** The cells that clients of this run use. */
  cellsWithin(sizeBytes: number): number[] {
    return cellsWithin(sizeBytes, this.cluster.settings.isAged);
  }

  /** For values, names and tags. */
  uniqueNumber(): number {
    return ++this.lastNumber;
  }

  pick<Item>(items: Iterable<Item>): Item | undefined {
    const all = [...items];
    return all.length === 0 ? undefined : all[this.random.below(all.length)];
  }

  anyNode(): Node {
    return this.pick(this.cluster.nodes.values())!;
  }

  /** Counts an event, and adds it to the history. */
  note(event: string, details = ''): void {
    this.count(event);
    const seconds = (this.cluster.time.scheduler.nowMs / 1000).toFixed(1);
    this.history.push(`${seconds.padStart(7)} s  #${String(this.position).padEnd(4)} ${event} ${details}`.trimEnd());
  }

  /** Adds an outcome to the last event of the history. */
  remark(text: string): void {
    this.history.push(`${' '.repeat(19)}${text}`);
  }

  count(event: string): void {
    this.counts[event] = (this.counts[event] ?? 0) + 1;
  }

  violate(property: Property, message: string): never {
    throw new Violation(property, message);
  }

  /** Whether a fault excuses the failure of a request that uses these logs or snapshots. */
  mayFail(access: 'read' | 'write', ...ids: readonly (VolumeId | undefined)[]): boolean {
    const { fullFor } = this.cluster.faults;
    const lacksSpace = fullFor === 'everything' || (fullFor === 'blocks' && access === 'write');
    return lacksSpace || this.isRecovering || ids.some((id) => id !== undefined && this.damaged.has(id));
  }

  /**
   * Waits for a request. Its failure violates `property` unless `mayFail` is set; an internal error always ends the
   * run.
   */
  async attempt<Result>(
    request: Promise<Result>,
    mayFail: boolean,
    property: Property = 'available',
    what = 'the request',
  ) {
    try {
      return await this.cluster.time.until(request);
    } catch (error) {
      if (!(error instanceof ArchipelagoError) || error.code === 'internal') throw error;
      if (!mayFail) this.violate(property, `${what} fails with ${error.code}: ${error.message}`);
      this.count('excused failure');
      this.remark(`${what} fails with ${error.code}: ${error.message}`);
      return FAILED;
    }
  }

  async expectRefusal(request: Promise<unknown>, ...codes: readonly ErrorCode[]): Promise<void> {
    const outcome = await this.succeed(
      request.then(
        () => 'success',
        (error: ArchipelagoError) => error.code,
      ),
    );
    if (!codes.some((code) => code === outcome))
      this.violate('refused', `the request ends with ${outcome}, not ${codes.join(' or ')}`);
    this.count(`refusal with ${outcome}`);
  }

  /** Waits for a request that no fault excuses. */
  async succeed<Result>(request: Promise<Result>): Promise<Result> {
    return (await this.attempt(request, false)) as Result;
  }
}

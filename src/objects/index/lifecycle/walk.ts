/**
 * The paced walk that applies lifecycle rules and trash retentions. The buckets take turns with one slice each, so a
 * huge bucket delays no other. An index without rules costs one empty scan for each run, and is never changed.
 */

import { crc32 } from 'node:zlib';
import { BoundedMap, DAY_MS, type Log, nextTurn } from '../../../base/index.ts';
import type { TableEntry } from '../../../mapper/index.ts';
import { configurationOf } from '../../buckets/records.ts';
import { containerOf } from '../../codec.ts';
import { configurationKey, containerKey, LIFECYCLE_PROGRESS, objectsOf, placeOf, prefixEnd } from '../../core/keys.ts';
import type { ContainerRecord } from '../../core/records.ts';
import { progressEntry, progressOf } from '../../lifecycle/progress.ts';
import { decodeLifecycle, type LifecycleRule } from '../../lifecycle/rules.ts';
import { advanceTime, type LifecycleTime, MAX_SKEW_MS, startTime, writtenMs } from '../../lifecycle/time.ts';
import { UPLOADS } from '../../multipart/records.ts';
import type { ContainerName } from '../../sharing/records.ts';
import { decodeRetention } from '../../trash/retention.ts';
import { VERSIONS } from '../../version-codec.ts';
import type { MaintenanceTask } from '../maintenance.ts';
import type { ObjectService } from '../object-service.ts';
import { Expirations, type NewerVersions } from './expirations.ts';

/** The key prefix of all lifecycle configurations, which the trash retentions follow. */
const CONFIGURATIONS = configurationKey('lifecycle', { account: '', container: '' }).subarray(0, -2);
const SLICE_ENTRIES = 100;
/** The limits of one run. */
const MAX_SLICES = 200;
const MAX_RUN_MS = 2000;
const SEARCHED_AT_ONCE = 200;
/** Further buckets wait for a later search. */
const MAX_WALKS = 1000;
/** A bucket whose rest is forgotten is only walked sooner. */
const MAX_RESTS = 100_000;
/** A bucket rests after its walk: longer if it is large, or if there are many. */
const REST_MS = { least: 60_000, perEntry: 10, perBucket: 1000, afterFailure: 10 * 60_000 };
/** Most buckets may have a trash, so its walk rests for this part of the retention. */
const RETENTION_REST = 0.01;
const RECORD_EVERY_MS = 60_000;

/** What a walk has begun with. A change of either ends the rest that follows it. */
interface Occasion {
  /** The stored configuration's checksum. Decoding waits for its turn, so a damaged one does not stop the search. */
  readonly checksum: number;
  /** Versions become due at midnight. */
  readonly day: number;
}

interface Walk extends Occasion {
  readonly place: ContainerName;
  /** The configuration that has started the walk. Each has its own rest, but a walk applies both. */
  readonly kind: string;
  retentionMs?: number | null;
  /** Null at the start. */
  cursor: Uint8Array | null;
  entries: number;
  newer: NewerVersions | null;
  hasSkipped?: boolean;
}

export class LifecycleWalk {
  private readonly service: ObjectService;
  private readonly log: Log;
  private readonly task: MaintenanceTask;
  /** In the order of their turns. */
  private readonly walks = new Map<string, Walk>();
  private readonly rests = new BoundedMap<string, Occasion & { readonly untilMs: number }>(MAX_RESTS);
  private search: Uint8Array = CONFIGURATIONS;
  private isLoaded = false;
  /** Null while there are no rules. */
  private time: LifecycleTime | null = null;
  /** Lifecycle time at the start of the run. */
  private presentMs = 0;
  private advancedMs: number;
  private recordedMs = Number.NEGATIVE_INFINITY;
  private isLagging = false;

  constructor(service: ObjectService, log: Log) {
    this.service = service;
    this.log = log;
    this.task = service.maintenance.task('lifecycle');
    this.advancedMs = service.clock.nowMs();
  }

  /** Does a limited amount of work. Runs must not overlap. */
  async run(isStopped: () => boolean): Promise<void> {
    const { clock } = this.service.options;
    const { task } = this;
    const { errors } = task;
    if (!this.isLoaded) await this.load();
    const { entries, next } = await task.scan({
      from: this.search,
      to: prefixEnd(CONFIGURATIONS),
      limit: SEARCHED_AT_ONCE,
    });
    const isWhole = next === null && task.errors === errors && Buffer.compare(this.search, CONFIGURATIONS) === 0;
    if (entries.length === 0 && isWhole) return this.forget();
    const time = await this.advance();
    const waiting = entries.find((entry) => !this.admit(entry));
    this.search = waiting?.key ?? next ?? CONFIGURATIONS;
    const endMs = clock.nowMs() + MAX_RUN_MS;
    let slices = 0;
    // A walk that continues moves to the end of the map, where this loop reaches it again.
    for (const [id, walk] of this.walks) {
      if (slices++ === MAX_SLICES || clock.nowMs() >= endMs || isStopped()) break;
      await this.takeTurn(id, walk, time);
      await nextTurn();
    }
    if (!isStopped() && clock.nowMs() - this.recordedMs >= RECORD_EVERY_MS) await this.record(time);
  }

  private async load(): Promise<void> {
    const { table } = this.service.options;
    // Without a readable record the walk starts afresh, as it does after a repair.
    const progress = await this.task.attempt(LIFECYCLE_PROGRESS, () => table.get(LIFECYCLE_PROGRESS).then(progressOf));
    this.isLoaded = true;
    if (!progress) return;
    [this.time, this.search] = [progress.time, progress.search];
    for (const cursor of progress.cursors) {
      const { account, container } = placeOf(cursor);
      // With a day that has passed, a complete walk follows this one.
      const walk = {
        place: { account, container },
        kind: 'lifecycle',
        checksum: 0,
        day: 0,
        cursor,
        entries: 0,
        newer: null,
      };
      this.walks.set(idOf(walk.place), walk);
    }
  }

  private async record(time: LifecycleTime): Promise<void> {
    const { table, clock } = this.service.options;
    const longestFirst = [...this.walks.values()].sort((a, b) => b.entries - a.entries);
    const cursors = longestFirst.flatMap(({ cursor }) => (cursor === null ? [] : [cursor]));
    const entry = progressEntry({ time, search: this.search, cursors });
    await table.change([], () => ({ result: null, put: [entry], remove: [] }));
    this.recordedMs = clock.nowMs();
  }

  /** A lifecycle time that nothing advances would hold back the rules of a later day. */
  private async forget(): Promise<void> {
    if (this.time === null) return;
    await this.service.options.table.change([], () => ({ result: null, put: [], remove: [LIFECYCLE_PROGRESS] }));
    [this.time, this.recordedMs] = [null, Number.NEGATIVE_INFINITY];
    this.walks.clear();
    this.rests.clear();
  }

  private async advance(): Promise<LifecycleTime> {
    const { clock } = this.service;
    const [before, nowMs, wallMs] = [this.time, clock.nowMs(), clock.wallMs()];
    const time = before === null ? startTime(wallMs) : advanceTime(before, wallMs, nowMs - this.advancedMs);
    [this.time, this.advancedMs, this.presentMs] = [time, nowMs, Math.min(time.reachedMs, wallMs)];
    const lagMs = wallMs - time.reachedMs;
    if (lagMs > MAX_SKEW_MS && !this.isLagging)
      this.log.warn({ lagMs }, 'lifecycle rules are delayed: the clock jumped ahead, or the object index had no owner');
    this.isLagging = lagMs > MAX_SKEW_MS;
    // The next owner must know of a setback even if this one fails soon.
    if (time.setback?.fromMs !== before?.setback?.fromMs) await this.record(time);
    return time;
  }

  /** Begins the walk of a bucket that is due. Returns false if it must wait for a free place. */
  private admit(entry: TableEntry): boolean {
    const [kind = '', account = '', container = ''] = Buffer.from(entry.key.subarray(1)).toString().split('\0');
    const place = { account, container };
    const [id, day] = [idOf(place), Math.floor(this.presentMs / DAY_MS)];
    const checksum = crc32(entry.value);
    const rest = this.rests.get(`${kind}/${id}`);
    const isResting = rest?.checksum === checksum && rest.day === day && this.service.clock.nowMs() < rest.untilMs;
    if (isResting || this.walks.has(id)) return true;
    if (this.walks.size >= MAX_WALKS) return false;
    this.walks.set(id, { place, kind, checksum, day, cursor: null, entries: 0, newer: null });
    return true;
  }

  private async takeTurn(id: string, walk: Walk, time: LifecycleTime): Promise<void> {
    const { task, rests } = this;
    const { errors } = task;
    // A success under the configuration's key would clear the failure of a damaged configuration.
    const key = containerKey(walk.place.account, walk.place.container);
    const hasMore = await task.run(() => this.applySlice(walk, time), key);
    walk.hasSkipped ||= task.errors > errors;
    const trashRestMs = walk.kind === 'lifecycle' ? 0 : (walk.retentionMs ?? 0) * RETENTION_REST;
    const restMs = walk.hasSkipped
      ? REST_MS.afterFailure
      : Math.max(REST_MS.least, trashRestMs, walk.entries * REST_MS.perEntry, rests.size * REST_MS.perBucket);
    this.walks.delete(id);
    const restId = `${walk.kind}/${id}`;
    rests.delete(restId);
    if (hasMore) this.walks.set(id, walk);
    else rests.set(restId, { checksum: walk.checksum, day: walk.day, untilMs: this.service.clock.nowMs() + restMs });
  }

  /** Returns true if the walk has more. */
  private async applySlice(walk: Walk, time: LifecycleTime): Promise<boolean> {
    const { table, clock } = this.service.options;
    const { place, cursor } = walk;
    const container = containerOf(await table.get(containerKey(place.account, place.container)));
    if (container === null || container.deletionPauses) return false;
    const lifecycle = await this.readConfiguration(configurationKey('lifecycle', place), decodeLifecycle);
    const trash = await this.readConfiguration(configurationKey('lifecycleTrash', place), decodeRetention);
    const rules = lifecycle?.value.filter(({ isEnabled }) => isEnabled) ?? [];
    const retentionMs = trash?.value ?? null;
    walk.retentionMs = retentionMs;
    const [range, following] = rangesOf(place, container, rules, retentionMs !== null).filter(
      (prefix) => cursor === null || Buffer.compare(cursor, prefixEnd(prefix)) < 0,
    );
    if (range === undefined) return false;
    const from = cursor !== null && Buffer.compare(cursor, range) > 0 ? cursor : range;
    const { entries, next } = await this.task.scan({ from, to: prefixEnd(range), limit: SLICE_ENTRIES });
    const expirations = new Expirations(this.service, this.task, {
      rules,
      retentionMs,
      revisions: { lifecycle: lifecycle?.revision, lifecycleTrash: trash?.revision },
      // The clock may be set back during the run.
      presentMs: () => Math.min(this.presentMs, clock.wallMs()),
      writtenMs: (stampMs) => writtenMs(time, stampMs),
    });
    if (range[0] === VERSIONS[0]) walk.newer = await expirations.ofOldVersions(entries, walk.newer);
    else if (range[0] === UPLOADS[0]) await expirations.ofUploads(entries);
    else await expirations.ofObjects(entries);
    walk.entries += entries.length;
    walk.cursor = next ?? following ?? null;
    return walk.cursor !== null;
  }

  /** A damaged configuration must not stop the bucket's other one. */
  private readConfiguration<Value>(key: Uint8Array, decode: (text: string) => Value) {
    return this.task.attempt(key, async () => {
      const stored = configurationOf(await this.service.options.table.get(key));
      return stored && { revision: stored.revision, value: decode(stored.text) };
    });
  }
}

const idOf = ({ account, container }: ContainerName): string => `${account}/${container}`;

/** Returns the key prefixes within which the rules can find something, in key order. */
function rangesOf(
  place: ContainerName,
  container: ContainerRecord,
  rules: readonly LifecycleRule[],
  hasTrash: boolean,
): Uint8Array[] {
  const objects = objectsOf(place.account, place.container);
  const kinds = [
    [objects.subarray(0, 1), container.objects, (rule) => rule.expiration?.days ?? rule.expiration?.dateMs],
    [UPLOADS, container.uploads, (rule) => rule.abortUploadDays],
    [VERSIONS, container.versions, (rule) => rule.noncurrent ?? rule.expiration],
  ] satisfies [Uint8Array, number | undefined, (rule: LifecycleRule) => unknown][];
  return kinds.flatMap(([letter, count, actionOf]) => {
    const prefixes = rules.filter((rule) => actionOf(rule) !== undefined).map(({ filter }) => filter.prefix ?? '');
    if (hasTrash && letter === VERSIONS) prefixes.push('');
    return count && prefixes.length > 0 ? [Buffer.concat([letter, objects.subarray(1), commonPrefix(prefixes)])] : [];
  });
}

function commonPrefix(texts: readonly string[]): Uint8Array {
  return texts
    .map((text) => Buffer.from(text))
    .reduce((common, bytes) => {
      const end = common.findIndex((byte, at) => byte !== bytes[at]);
      return end === -1 ? common : common.subarray(0, end);
    });
}

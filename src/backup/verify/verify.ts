/** Verifies backups by reading their chunks, and marks damaged files so that the next backup sends them again. */

import { BACKUP_ID, type BackupVerification } from '../../api/backups/views.ts';
import { ArchipelagoError, BoundedMap, EMPTY, forEachBounded, MAX_BLOCK_BYTES } from '../../base/index.ts';
import { ByteBudget } from '../byte-budget.ts';
import { ChunkIndex } from '../chunks/chunk-index.ts';
import {
  chunkKey,
  hashOf,
  missingChunk,
  readChunk,
  recordedSize,
  unlessArchived,
  wrongLength,
} from '../chunks/chunks.ts';
import { listCopies, positionOf, scanChunks } from '../chunks/listing.ts';
import { ChunkReader, USUAL_NODE_BYTES } from '../chunks/reader.ts';
import {
  MAX_BYTES_IN_FLIGHT,
  PARALLEL_LOOKUPS,
  PARALLEL_REQUESTS,
  parallelChunks,
  type TargetContext,
} from '../context.ts';
import { HashTable } from '../hash-table.ts';
import { type ChunkUse, chunkGroupsOf, forEachGroup, usesOfNode } from '../layers/chunk-groups.ts';
import { IndexReader } from '../layers/index-reader.ts';
import { expectRemoved, readHeader, readStoredManifest, type StoredManifest } from '../manifest.ts';
import { findManifestFiles, forEachManifest, listManifestFiles, type ManifestFile } from '../manifest-files.ts';
import { ArchivedError, hasCode, isUnreadable, noSuchBackup, notATarget } from '../target/errors.ts';
import { DAMAGED, listNames, MANIFESTS } from '../target/format.ts';
import { recordVerdicts } from '../target/verdicts.ts';

const MAX_PROBLEMS = 100;
/** Beyond this many in all, each further backup reports one problem. */
const MAX_TOTAL_PROBLEMS = 10_000;
const MAX_KNOWN_GROUPS = 100_000;
/** The outcomes of a chunk, other than its verified length. */
const LOST = 0;
const PRESENT = 2 ** 32 - 1;
const UNLISTED_WARNING =
  'the chunks of an unreadable manifest or index were not checked, so new backups may inherit their damage; ' +
  'run `archipelago backup verify` without ids';

type Verdict = BackupVerification['backups'][number];

/** A range of hashes, in fractions of all. A range that exceeds 1 continues at 0. */
export interface Share {
  readonly from: number;
  readonly to: number;
}

/** Finds the backups with missing, truncated or marked chunks, without reading the others. */
export const EMPTY_SHARE: Share = { from: 0, to: 0 };

/**
 * Verifies all backups if `ids` is empty. With a share, which may be empty, it skips removed backups, and checks only
 * the existence, size and damage marker of the chunks outside that share.
 */
export async function verifyBackups(
  ids: readonly string[],
  context: TargetContext,
  share?: Share,
): Promise<BackupVerification> {
  const { target } = context;
  const isInitialized = (await target.identity.read()) !== null;
  const files =
    ids.length === 0
      ? (await listManifestFiles(target)).filter(({ id }) => BACKUP_ID.test(id))
      : [...(await findManifestFiles(target, ids)).values()];
  const requireAll = (found: readonly { id: string }[]) => {
    const present = new Set(found.map(({ id }) => id));
    const absent = ids.find((id) => !present.has(id));
    if (absent !== undefined && share === undefined) throw noSuchBackup(target, absent);
  };
  if (!isInitialized && files.length === 0) throw notATarget(target);
  requireAll(files);
  const verifier = new Verifier(context, new Set(await listNames(target, DAMAGED)), share);
  const result = await verifier.run(files, ids.length === 0);
  requireAll(result.backups);
  const { defects } = target.identity;
  return { ...result, ok: result.ok && defects.length === 0, warnings: [...defects, ...result.warnings] };
}

interface Damage {
  readonly hashes: Set<string>;
  /** Set if a part of the index is unreadable, so that further chunks could not be checked. */
  indexProblem?: string;
}

class Verifier {
  private readonly context: TargetContext;
  private readonly marked: ReadonlySet<string>;
  private readonly share: Share | undefined;
  /** Not that of the context, which may be older than the damage. */
  private readonly index: ChunkIndex;
  private readonly reader: ChunkReader;
  private readonly indexReader: IndexReader;
  /** The bytes of each region's table or layer that has passed, so that frequent backups cost only their changes. */
  private readonly intactGroups = new BoundedMap<string, number>(MAX_KNOWN_GROUPS);
  /** Backups share most chunks, and each is checked once. */
  private readonly outcomes = new HashTable(1);
  private readonly checks = new Map<string, Promise<number>>();
  private readonly problems = new BoundedMap<string, string>(MAX_TOTAL_PROBLEMS);
  private readonly lookups = new ByteBudget(Infinity, PARALLEL_LOOKUPS);
  private readonly reads = new ByteBudget(MAX_BYTES_IN_FLIGHT, PARALLEL_REQUESTS);
  private readonly totals = { chunks: 0, readBytes: 0 };
  private doneBytes = 0;
  private totalBytes: number | null = null;
  private reportedProblems = 0;
  private markerProblem: string | null = null;
  /** Set if a manifest or an index node is unreadable. */
  private hasUnlistedChunks = false;

  constructor(context: TargetContext, marked: ReadonlySet<string>, share: Share | undefined) {
    this.context = context;
    this.marked = marked;
    this.share = share;
    this.index = new ChunkIndex(context.target);
    this.reader = new ChunkReader({ target: context.target, chunks: this.index });
    this.indexReader = new IndexReader({ target: context.target, chunks: this.index });
  }

  async run(files: readonly ManifestFile[], isWholeTarget: boolean): Promise<BackupVerification> {
    if (this.share === undefined) this.totalBytes = await this.measure(files);
    const verdicts = new Map<string, Verdict | null>();
    await forEachManifest(files, async (id) => void verdicts.set(id, await this.verifyBackup(id)));
    const backups = files.flatMap(({ id }) => verdicts.get(id) ?? []);
    const warnings: string[] = [];
    if (this.share === undefined) {
      if (isWholeTarget) warnings.push(...(await this.checkUnlisted().catch(warnIfForbidden)));
      else if (this.hasUnlistedChunks) warnings.push(UNLISTED_WARNING);
    }
    await this.record(backups);
    if (this.markerProblem !== null) warnings.push(this.markerProblem);
    return { ok: backups.every(({ ok }) => ok), backups, ...this.totals, warnings };
  }

  /** A target that refuses the markers must not cost the verdicts. */
  private async record(verdicts: readonly Verdict[]): Promise<void> {
    await recordVerdicts(this.context.target, this.marked, verdicts, () => this.report()).catch((error: unknown) => {
      this.context.signal.throwIfAborted();
      if (hasCode(error, 'read-only')) return;
      const { message } = ArchipelagoError.from(error, 'recording the verdicts');
      this.markerProblem ??= `the list of backups will not show this result: ${message}`;
    });
  }

  /**
   * Reads the chunks that no readable backup lists, and returns warnings. The next backup finds them by their content,
   * and would rely on a damaged one that has no marker.
   */
  private async checkUnlisted(): Promise<string[]> {
    const damaged = new Set<string>();
    let largestBytes = 0;
    await scanChunks(this.context.target, (files) => {
      this.report();
      return forEachBounded(files, parallelChunks(MAX_BLOCK_BYTES), async ({ name }) => {
        const hash = hashOf(name);
        if (this.outcomeOf(hash) !== undefined) return;
        this.totalBytes = null;
        // Only a read gives the length, so the memory budget gets an estimate.
        const length = await this.checkOnce(hash, Math.max(largestBytes || MAX_BLOCK_BYTES, recordedSize(name) ?? 0));
        largestBytes = Math.max(largestBytes, length);
        this.advance(length);
        // A prune may have deleted the file.
        if (length === LOST && (await listCopies(this.context.target, hash)).length > 0) damaged.add(hash);
      });
    });
    const [first] = damaged;
    if (first === undefined) return [];
    const outlook = this.markerProblem === null ? '; new backups will not use them' : '';
    const example = `for example, ${this.problemOf(first)}`;
    return [`unusable chunks that no readable backup lists: ${damaged.size}; ${example}${outlook}`];
  }

  private async measure(files: readonly ManifestFile[]): Promise<number> {
    let bytes = 0;
    await forEachBounded(files, PARALLEL_LOOKUPS, async ({ id }) => {
      this.report();
      // `verifyBackup` reports a damaged manifest.
      const header = await readHeader(this.context.target, id).catch(describeDamage);
      if (typeof header !== 'string') bytes += header?.dataBytes ?? 0;
    });
    return bytes;
  }

  /** Returns null if the backup has been removed meanwhile. */
  private async verifyBackup(id: string): Promise<Verdict | null> {
    const { target } = this.context;
    this.report();
    const manifest = await readStoredManifest(target, id)
      .then((read) => read ?? expectRemoved(target, id))
      .catch(describeDamage);
    if (manifest === null) return null;
    this.hasUnlistedChunks ||= typeof manifest === 'string';
    if (typeof manifest === 'string') return { id, ok: false, damagedChunks: 0, problems: [manifest] };
    const found = await this.findDamaged(manifest);
    const damaged = [...found.hashes].sort();
    const ok = damaged.length === 0 && found.indexProblem === undefined;
    if (!ok && (await target.stat(`${MANIFESTS}/${id}`)) === null) return null;
    this.hasUnlistedChunks ||= found.indexProblem !== undefined;
    const named = damaged.slice(0, this.reportedProblems < MAX_TOTAL_PROBLEMS ? MAX_PROBLEMS : 1);
    this.reportedProblems += named.length;
    const problems = [found.indexProblem ?? [], named.map((hash) => this.problemOf(hash))].flat();
    const { sourceDamage, part } = manifest.header;
    return {
      id,
      ok,
      damagedChunks: damaged.length,
      problems,
      ...(sourceDamage && { sourceDamage }),
      ...(part && { part }),
    };
  }

  private async findDamaged(manifest: StoredManifest): Promise<Damage> {
    const { size, chunkSize } = manifest.header;
    const damage: Damage = { hashes: new Set() };
    const record = (error: unknown) => {
      damage.indexProblem ??= error instanceof ArchivedError ? error.message : describeDamage(error);
    };
    const groups = await chunkGroupsOf(manifest, this.indexReader).catch((error: unknown) => {
      record(error);
      // The root is all that can still be checked.
      const refs = 'root' in manifest ? [...manifest.root.entries.values()].flatMap(({ refs }) => refs) : [];
      return [{ ref: null, read: async () => refs.flatMap(usesOfNode) }];
    });
    await forEachGroup(groups, async ({ ref, read }) => {
      const key = ref && `${ref} ${size} ${chunkSize}`;
      const intactBytes = key === null ? undefined : this.intactGroups.touch(key);
      if (intactBytes !== undefined) return this.advance(intactBytes);
      const uses = await read().catch((error: unknown) => {
        if (ref === null) throw error;
        record(error);
        return usesOfNode(ref);
      });
      const bytes = await this.checkGroup(uses, damage.hashes);
      const isIntact = damage.hashes.size === 0 && damage.indexProblem === undefined;
      if (key !== null && isIntact) this.intactGroups.set(key, bytes);
    });
    return damage;
  }

  /** Adds the damaged chunks to the set. Returns the bytes of the disk that the group has. */
  private async checkGroup(uses: Iterable<ChunkUse>, damaged: Set<string>): Promise<number> {
    let bytes = 0;
    const judge = ({ hash, length, index }: ChunkUse, outcome: number) => {
      if (outcome === LOST || (outcome !== PRESENT && outcome !== (length ?? outcome))) damaged.add(hash);
      if (index === undefined) return;
      bytes += length!;
      this.doneBytes += length!;
    };
    const unchecked: ChunkUse[] = [];
    for (const use of uses) {
      const outcome = this.outcomeOf(use.hash);
      if (outcome === undefined) unchecked.push(use);
      else judge(use, outcome);
    }
    this.index.expect(unchecked.length);
    this.report();
    await forEachBounded(unchecked, Math.min(unchecked.length, PARALLEL_LOOKUPS), async (use) => {
      judge(use, this.outcomeOf(use.hash) ?? (await this.checkOnce(use.hash, use.length ?? USUAL_NODE_BYTES)));
      this.report();
    });
    return bytes;
  }

  private advance(bytes: number): void {
    this.doneBytes += bytes;
    this.report();
  }

  private outcomeOf(hash: string): number | undefined {
    return this.outcomes.get(hash)[0]?.[0];
  }

  private problemOf(hash: string): string {
    if (this.outcomeOf(hash) !== LOST) return wrongLength(hash);
    return this.problems.get(hash) ?? `${chunkKey(hash)}.* is missing or damaged`;
  }

  private checkOnce(hash: string, length: number): Promise<number> {
    const check =
      this.checks.get(hash) ??
      this.check(hash, length).then((outcome) => {
        this.outcomes.add(hash, outcome);
        this.checks.delete(hash);
        return outcome;
      });
    this.checks.set(hash, check);
    return check;
  }

  private async check(hash: string, length: number): Promise<number> {
    const isPresent = await this.lookups.run(0, async () => {
      const copies = (await this.index.copiesOf(hash)).filter(({ name }) => !this.marked.has(name));
      return !this.isInShare(hash) && this.index.sizes.hasWholeCopy(copies);
    });
    return isPresent ? PRESENT : this.reads.run(length, () => this.readCopies(hash, length));
  }

  private isInShare(hash: string): boolean {
    if (this.share === undefined) return true;
    const { from, to } = this.share;
    const position = positionOf(hash);
    return position + Math.ceil(from - position) < to;
  }

  /** Reads every copy, because a backup relies on any copy that has no marker. */
  private async readCopies(hash: string, expectedBytes: number): Promise<number> {
    this.report();
    this.totals.chunks++;
    let length = LOST;
    let problem = missingChunk(hash);
    for await (const names of this.reader.candidates(hash)) {
      for (const name of names) {
        const read = await readChunk(this.context.target, name, expectedBytes).catch(unlessArchived);
        if (read === null) continue;
        if (read instanceof ArchivedError) {
          problem = `${chunkKey(name)} is in an archive storage class, and must be retrieved first`;
          // If listings do not show the archive tier, only a marker makes the next backup send the chunk again.
          if (this.index.cachedCopiesOf(hash).some((file) => file.name === name && !file.isArchived))
            await this.mark(name, true);
          continue;
        }
        this.totals.readBytes += read.fileBytes;
        if ('data' in read) length = read.data.length;
        else problem = read.problem;
        await this.mark(name, 'problem' in read);
      }
      if (length !== LOST) return length;
    }
    this.problems.set(hash, problem);
    return LOST;
  }

  private async mark(name: string, isDamaged: boolean): Promise<void> {
    if (isDamaged === this.marked.has(name)) return;
    const { target } = this.context;
    const key = `${DAMAGED}/${name}`;
    try {
      await (isDamaged ? target.write(key, EMPTY) : target.remove(key));
      await target.sync(DAMAGED);
    } catch (error) {
      // The damage of an earlier state of the target is of no use to new backups.
      if (hasCode(error, 'read-only')) return;
      const { message } = ArchipelagoError.from(error, key);
      // A marker that stays on an intact file only causes another copy.
      if (isDamaged) this.markerProblem ??= `the damage was not recorded, so new backups may inherit it: ${message}`;
    }
  }

  private report(): void {
    this.context.signal.throwIfAborted();
    this.context.onProgress?.({ doneBytes: this.doneBytes, totalBytes: this.totalBytes });
  }
}

/** Throws any error that is not a defect of the file itself. */
function describeDamage(error: unknown): string {
  if (isUnreadable(error) || hasCode(error, 'io-error')) return error.message;
  throw error;
}

/** A file that no backup needs must not cost the verdicts of the backups. */
function warnIfForbidden(error: unknown): string[] {
  if (!(error instanceof ArchipelagoError) || error.code !== 'forbidden') throw error;
  return [`not all unlisted chunks were checked, so new backups may inherit their damage: ${error.message}`];
}

/** Verifies backups by reading all their chunks, and marks damaged files so that the next backup sends them again. */
import { BACKUP_ID, type BackupVerification } from '../api/backup-views.ts';
import { ArchipelagoError, EMPTY, forEachBounded } from '../base/index.ts';
import { ChunkIndex, missingChunk, readChunk, wrongLength } from './chunks.ts';
import { PARALLEL_REQUESTS, parallelChunks, type TargetContext } from './context.ts';
import { chunkLength, expectRemoved, readHeader, readManifest } from './manifest.ts';
import { isUnreadable, noSuchBackup, notATarget } from './target/errors.ts';
import { DAMAGED, listNames, MANIFESTS, readTargetId } from './target/format.ts';

const MAX_PROBLEMS = 100;

type Verdict = BackupVerification['backups'][number];

/** Verifies all backups if `ids` is empty. */
export async function verifyBackups(ids: readonly string[], context: TargetContext): Promise<BackupVerification> {
  const { target } = context;
  const isInitialized = (await readTargetId(target)) !== null;
  const all = (await listNames(target, MANIFESTS)).filter((name) => BACKUP_ID.test(name));
  for (const id of ids) if (!all.includes(id)) throw noSuchBackup(target, id);
  if (!isInitialized && all.length === 0) throw notATarget(target);
  const verifier = new Verifier(context, new Set(await listNames(target, DAMAGED)));
  return verifier.run(new Set(ids.length === 0 ? all : ids), ids.length > 0);
}

class Verifier {
  private readonly context: TargetContext;
  private readonly marked: ReadonlySet<string>;
  private readonly stored: ChunkIndex;
  /** The length of each chunk by its hash, or its problem. Backups share most chunks, and each is read once. */
  private readonly chunks = new Map<string, Promise<number | string>>();
  private readonly progress = { doneBytes: 0, totalBytes: 0 };
  private markerProblem: string | null = null;
  private readBytes = 0;

  constructor(context: TargetContext, marked: ReadonlySet<string>) {
    this.context = context;
    this.marked = marked;
    this.stored = new ChunkIndex(context.target);
  }

  async run(ids: ReadonlySet<string>, mustExist: boolean): Promise<BackupVerification> {
    const { target, signal } = this.context;
    await forEachBounded(ids, PARALLEL_REQUESTS, async (id) => {
      signal.throwIfAborted();
      // The same error is reported below.
      const header = await readHeader(target, id).catch(() => null);
      this.progress.totalBytes += header?.dataBytes ?? 0;
    });
    const backups: Verdict[] = [];
    for (const id of ids) {
      const verdict = await this.verifyBackup(id).catch((error: unknown) => {
        if (!isUnreadable(error)) throw error;
        return { id, ok: false, damagedChunks: 0, problems: [error.message] };
      });
      if (verdict !== null) backups.push(verdict);
      else if (mustExist) throw noSuchBackup(target, id);
    }
    const { readBytes, markerProblem } = this;
    const warnings = markerProblem === null ? [] : [markerProblem];
    return { ok: backups.every(({ ok }) => ok), backups, chunks: this.chunks.size, readBytes, warnings };
  }

  /** Returns null if the backup has been removed meanwhile. */
  private async verifyBackup(id: string): Promise<Verdict | null> {
    const { target, signal, onProgress } = this.context;
    const manifest = await readManifest(target, id);
    if (manifest === null) return expectRemoved(target, id);
    const { header, table } = manifest;
    const problems = new Set<string>();
    await forEachBounded(table, parallelChunks(header.chunkSize), async ([index, hash]) => {
      signal.throwIfAborted();
      const length = chunkLength(header, index);
      if (!this.chunks.has(hash)) this.chunks.set(hash, this.verifyChunk(hash, length));
      const outcome = await this.chunks.get(hash)!;
      if (outcome !== length) problems.add(typeof outcome === 'string' ? outcome : wrongLength(hash));
      this.progress.doneBytes += length;
      onProgress?.({ ...this.progress });
    });
    const ok = problems.size === 0;
    if (!ok && (await readHeader(target, id)) === null) return null;
    return { id, ok, damagedChunks: problems.size, problems: [...problems].sort().slice(0, MAX_PROBLEMS) };
  }

  /** Reads every copy, because a backup relies on any copy that has no marker. */
  private async verifyChunk(hash: string, expectedBytes: number): Promise<number | string> {
    let length: number | null = null;
    let problem = missingChunk(hash);
    for (const name of await this.stored.copiesOf(hash)) {
      const read = await readChunk(this.context.target, name, expectedBytes);
      if (read === null) continue;
      this.readBytes += read.fileBytes;
      if ('data' in read) length = read.data.length;
      else problem = read.problem;
      await this.mark(name, 'problem' in read);
    }
    return length ?? problem;
  }

  private async mark(name: string, isDamaged: boolean): Promise<void> {
    if (isDamaged === this.marked.has(name)) return;
    const { target } = this.context;
    const key = `${DAMAGED}/${name}`;
    try {
      await (isDamaged ? target.write(key, EMPTY) : target.remove(key));
      await target.sync(DAMAGED);
    } catch (error) {
      const { message } = ArchipelagoError.from(error, key);
      // A marker that stays on an intact file only causes another copy.
      if (isDamaged) this.markerProblem ??= `the damage was not recorded, so new backups may inherit it: ${message}`;
    }
  }
}

/** Keeps a copy or a move from replacing a file that the user has not named. The gateway checks each condition. */
import { type ArchipelagoError, forEachBounded } from '../../base/portable.ts';
import type { Container, Headers, Revision } from '../container.ts';
import type { Rename } from '../exposure.ts';
import { ignoreCodes } from '../failures.ts';
import { GatewayError } from '../responses.ts';
import { cliOnly, phrase } from '../wording.ts';

const PARALLEL_REQUESTS = 16;

export type Revisions = ReadonlyMap<string, Revision>;

export interface ReplacementOptions {
  readonly isMove?: boolean;
  readonly versionId?: string | undefined;
  /**
   * Fails with `exists` instead of replacing a file with other content. Folders still merge. By default, that applies
   * to a move into a folder, unless the bucket keeps the replaced versions.
   */
  readonly keepsExisting?: boolean | undefined;
  /** The exceptions to `keepsExisting`: each of these files may be replaced while it has this revision. */
  readonly replaces?: Revisions | undefined;
}

export class ReplacementGuard {
  private readonly source: Container;
  private readonly target: Container;
  private readonly options: ReplacementOptions;

  constructor(source: Container, target: Container, options: ReplacementOptions) {
    this.source = source;
    this.target = target;
    this.options = options;
  }

  /** With `isNamed`, the user has given the name of the one new object. */
  async applies(isNamed: boolean): Promise<boolean> {
    const { keepsExisting, isMove } = this.options;
    if (keepsExisting !== undefined || !isMove || isNamed) return keepsExisting === true;
    return (await this.target.getVersioning().catch(ignoreCodes('forbidden', 'not-found'))) !== 'on';
  }

  /** This check only avoids a half-moved folder. All new names must have the prefix. */
  async refuseExisting(prefix: string, renames: readonly Rename[]): Promise<void> {
    const present = await this.target.listRevisions(prefix, true).catch(ignoreCodes('forbidden'));
    const conflicts = renames.filter(([, name]) => {
      const [found, replaced] = [present?.get(name), this.options.replaces?.get(name)];
      return found && (replaced?.etag !== found.etag || replaced.modifiedAtMs !== found.modifiedAtMs);
    });
    await forEachBounded(conflicts, PARALLEL_REQUESTS, async (rename) => {
      if ((await this.findEqual(rename)) === null) throw this.existsError(rename[1]);
    });
  }

  async transfer(rename: Rename, send: (conditions: Headers) => Promise<void>): Promise<void> {
    const attempt = (conditions: Headers) =>
      send(conditions).then(
        () => true,
        (error) => (error instanceof GatewayError && error.status === 412 ? false : Promise.reject(error)),
      );
    const replaced = this.options.replaces?.get(rename[1]);
    if (replaced !== undefined && (await attempt(conditionsFor(replaced)))) return;
    // The replaced file may have been deleted meanwhile.
    if (await attempt({ 'if-none-match': '*' })) return;
    // After a lost response or an interrupted command, the equal file is this very copy.
    const equal = await this.findEqual(rename);
    if (equal === null || (this.options.isMove && !(await attempt(conditionsFor(equal)))))
      throw this.existsError(rename[1]);
  }

  /** Returns the revision of the target if it has the content of the source. A listing lacks that of a large object. */
  private async findEqual([from, to]: Rename): Promise<Revision | null> {
    if (this.options.versionId !== undefined) return null;
    const revisions = await this.target.listRevisions(to, false).catch(ignoreCodes('forbidden'));
    const [source, target] = await Promise.all([this.source.stat(from), this.target.stat(to)]);
    if (typeof source === 'string' || typeof target === 'string') return null;
    return source.etag === target.etag && source.bytes === target.bytes ? (revisions?.get(to) ?? null) : null;
  }

  private existsError(name: string): ArchipelagoError {
    const problem = this.options.replaces?.has(name) ? 'has changed since you chose to replace it' : 'already exists';
    return new GatewayError('exists', phrase`${this.target.path(name)} ${problem}`, {
      hint: ['choose another name', cliOnly('or pass --yes to replace the files of the destination')],
    });
  }
}

/** The ETag alone would miss a change of metadata, and the time alone the return of an older version. */
function conditionsFor({ etag, modifiedAtMs }: Revision): Headers {
  return { 'x-if-target-match': `"${etag}"`, 'x-if-timestamp': (modifiedAtMs / 1000).toFixed(3) };
}

/**
 * A restore must not undo a revocation that a later backup records. For each account, bucket and object, the newest
 * backup that still has it decides, because its deletion is what a restore undoes.
 */
import type { ObjectKey } from '../../../objects/index.ts';
import type { TargetContext } from '../../context.ts';
import { type RowOf, type Rows, type StoredRow, sortKeyOf } from '../rows.ts';
import { LaterBackup } from './backup.ts';
import { narrowHeaders, narrowPolicy, type OmittedAccess } from './settings.ts';
import { narrowShares, type SharedPath } from './shares.ts';

const countLinks = (paths: readonly SharedPath[]) => paths.filter(({ link }) => link !== '').length;
const pathsIn = (rows: readonly StoredRow[]) => rows.flatMap((row) => (row.kind === 'share' ? row.path : []));

export class LaterRevocations {
  /** What `filter` has removed, except for the grants of shares, which the node counts. */
  readonly omitted: OmittedAccess = { temporaryUrlKeys: 0, publicLinks: 0, grants: 0 };
  private readonly backups: readonly LaterBackup[];

  /** `laterParts` has the newest backup first. */
  constructor(laterParts: readonly (readonly string[])[], context: TargetContext) {
    // The warnings of a reader would appear to concern the restored backup.
    this.backups = laterParts.map((parts) => new LaterBackup(parts, { ...context, onWarning: () => undefined }));
  }

  get hasGaps(): boolean {
    return this.backups.some(({ hasGaps }) => hasGaps);
  }

  filter(rows: Rows, hasAccountSettings: boolean): Rows {
    return this.backups.length === 0 ? rows : this.narrow(rows, hasAccountSettings);
  }

  private async *narrow(rows: Rows, hasAccountSettings: boolean): Rows {
    let bucket: { readonly row: RowOf<'bucket'>; readonly rest: StoredRow[] } | null = null;
    for await (const row of rows) {
      if (bucket !== null && sortKeyOf(row) === sortKeyOf(bucket.row)) {
        bucket.rest.push(row);
        continue;
      }
      if (bucket !== null) yield* this.narrowBucket(bucket.row, bucket.rest);
      bucket = row.kind === 'bucket' ? { row, rest: [] } : null;
      if (row.kind === 'account' && hasAccountSettings) yield await this.narrowAccount(row);
      else if (row.kind === 'version' && row.settings.attributes?.isPublic) yield await this.narrowVersion(row);
      else if (bucket === null) yield row;
    }
    if (bucket !== null) yield* this.narrowBucket(bucket.row, bucket.rest);
  }

  private async narrowAccount(row: RowOf<'account'>): Promise<StoredRow> {
    const { settings } = row;
    for (const backup of this.backups) {
      const [later] = await backup.rowsOf(row);
      if (later?.kind !== 'account' || later.settings.createdAtMs !== settings.createdAtMs) continue;
      const headers = narrowHeaders(settings.headers, later.settings.headers, this.omitted);
      return { ...row, settings: { ...settings, headers } };
    }
    return row;
  }

  /** `rest` has the shares and gaps that follow the row. */
  private async *narrowBucket(row: RowOf<'bucket'>, rest: readonly StoredRow[]): Rows {
    const before = pathsIn(rest);
    const paths = before.length === 0 ? before : await this.narrowPaths(row, before);
    this.omitted.publicLinks += countLinks(before) - countLinks(paths);
    yield { ...(await this.narrowSettings(row)), shares: row.shares + paths.length - before.length };
    yield* rest.filter(({ kind }) => kind !== 'share');
    for (const path of paths) yield { kind: 'share', account: row.account, container: row.container, name: '', path };
  }

  private async narrowSettings(row: RowOf<'bucket'>): Promise<RowOf<'bucket'>> {
    let { policy, ...others } = row.configurations;
    let { headers } = row.settings;
    for await (const { later } of this.laterStates(row)) {
      headers = narrowHeaders(headers, later.settings.headers, this.omitted);
      if (later.configurations.policy === null) continue;
      policy = narrowPolicy(policy, later.configurations.policy, this.omitted);
      break;
    }
    const configurations = { ...others, ...(policy !== undefined && { policy }) };
    return { ...row, settings: { ...row.settings, headers }, configurations };
  }

  private async narrowPaths(row: RowOf<'bucket'>, before: SharedPath[]): Promise<SharedPath[]> {
    let result: Map<string, SharedPath> | undefined;
    // The share of a file also ends with its deletion, so only a backup that has the file shows a revocation.
    const undecided = new Set(before.filter(({ isFolder, grants }) => !isFolder && grants.length > 0));
    for await (const { backup, later, paths } of this.laterStates(row)) {
      if (paths.length !== later.shares) continue;
      const narrowed = new Map(narrowShares(before, paths).map((path) => [path.name, path]));
      const names = new Set(paths.map(({ name }) => name));
      result ??= narrowed;
      for (const path of undecided) {
        const { name } = path;
        const decides = names.has(name) || !(await isDeleted(backup, { ...row, name }));
        result.set(name, { ...result.get(name)!, grants: (decides ? narrowed.get(name)! : path).grants });
        if (decides) undecided.delete(path);
      }
      if (undecided.size === 0) break;
    }
    return result ? [...result.values()] : before;
  }

  private async *laterStates(row: RowOf<'bucket'>) {
    for (const backup of this.backups) {
      const [later, ...rest] = await backup.rowsOf(row);
      if (later?.kind === 'bucket' && later.settings.createdAtMs === row.settings.createdAtMs)
        yield { backup, later, paths: pathsIn(rest) };
    }
  }

  private async narrowVersion(row: RowOf<'version'>): Promise<StoredRow> {
    for (const backup of this.backups) {
      const versions = (await backup.rowsOf(row)).filter((each) => each.kind === 'version');
      const later = versions.find(({ settings }) => settings.firstUpload === row.settings.firstUpload);
      if (later === undefined) continue;
      if (later.settings.attributes?.isPublic) break;
      const { isPublic: _, ...attributes } = row.settings.attributes!;
      this.omitted.grants++;
      return { ...row, settings: { ...row.settings, attributes } };
    }
    return row;
  }
}

async function isDeleted(backup: LaterBackup, key: ObjectKey): Promise<boolean> {
  const [newest] = await backup.rowsOf(key);
  return newest === undefined ? !backup.hasGaps : newest.kind === 'version' && newest.settings.isMarker === true;
}

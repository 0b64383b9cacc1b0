/**
 * A restore must not undo a revocation that a later backup records. The newest one that has the account decides. It
 * cannot show whether a grant was revoked before its file or bucket was moved or deleted, so that grant ends too.
 */
import { isDeepStrictEqual } from 'node:util';
import type { ObjectKey } from '../../../objects/index.ts';
import type { TargetContext } from '../../context.ts';
import { ProblemList } from '../problems.ts';
import type { ObjectRestoreRequest } from '../requests.ts';
import { type RowOf, type Rows, type StoredRow, sortKeyOf } from '../rows.ts';
import { LaterBackup } from './backup.ts';
import { narrowHeaders, narrowPolicy, type OmittedAccess } from './settings.ts';
import { narrowShares, type SharedPath } from './shares.ts';

const WITHHELD =
  'the grants that a later backup lacks do not return, because they may have been revoked; ' +
  '--with-revoked-access restores them';

const countLinks = (paths: readonly SharedPath[]) => paths.filter(({ link }) => link !== '').length;
const pathsIn = (rows: readonly StoredRow[]) => rows.flatMap((row) => (row.kind === 'share' ? row.path : []));

export class LaterRevocations {
  /** What `filter` has removed, except for the grants of shares, which the node counts. */
  readonly omitted: OmittedAccess = { temporaryUrlKeys: 0, publicLinks: 0, grants: 0 };
  /** The accounts, buckets and objects that `filter` has changed. */
  readonly withheld = new ProblemList();
  private readonly backups: readonly LaterBackup[];
  /** The rows of an object or a folder come with all shares of their bucket. */
  private readonly selectedPrefix: string;

  constructor({ laterBackups = [], acceptLoss = false, object }: ObjectRestoreRequest, context: TargetContext) {
    this.backups = laterBackups.map((backup) => new LaterBackup(backup, acceptLoss, context));
    this.selectedPrefix = object?.name.replace(/\/$/, '') ?? '';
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
    const rows = await this.laterRows(row, (each) => each.kind === 'account');
    if (rows === null) return row;
    const later = rows.find((each) => each.kind === 'account');
    const headers = narrowHeaders(settings.headers, later?.settings.headers ?? {}, this.omitted);
    if (!isDeepStrictEqual(headers, settings.headers)) this.withheld.add(row, WITHHELD);
    return { ...row, settings: { ...settings, headers } };
  }

  /** `rest` has the shares and gaps that follow the row. */
  private async *narrowBucket(row: RowOf<'bucket'>, rest: readonly StoredRow[]): Rows {
    const isSame = (each: StoredRow) =>
      each.kind === 'bucket' && each.settings.createdAtMs === row.settings.createdAtMs;
    const rows = await this.laterRows(row, isSame);
    if (rows === null) return yield* [row, ...rest];
    const later = rows.find((each) => each.kind === 'bucket');
    const before = pathsIn(rest);
    const paths = narrowShares(before, pathsIn(rows));
    this.omitted.publicLinks += countLinks(before) - countLinks(paths);
    const headers = narrowHeaders(row.settings.headers, later?.settings.headers ?? {}, this.omitted);
    const { policy: original, ...others } = row.configurations;
    const policy = narrowPolicy(original, later?.configurations.policy ?? undefined, this.omitted);
    const selected = (all: SharedPath[]) => all.filter(({ name }) => name.startsWith(this.selectedPrefix));
    if (!isDeepStrictEqual([headers, policy, selected(paths)], [row.settings.headers, original, selected(before)]))
      this.withheld.add(row, WITHHELD);
    yield {
      ...row,
      settings: { ...row.settings, headers },
      configurations: { ...others, ...(policy !== undefined && { policy }) },
      shares: row.shares + paths.length - before.length,
    };
    yield* rest.filter(({ kind }) => kind !== 'share');
    for (const path of paths) yield { kind: 'share', account: row.account, container: row.container, name: '', path };
  }

  private async narrowVersion(row: RowOf<'version'>): Promise<StoredRow> {
    const isSame = (each: StoredRow): each is RowOf<'version'> =>
      each.kind === 'version' && each.settings.firstUpload === row.settings.firstUpload;
    const rows = await this.laterRows(row, isSame);
    if (rows === null || rows.find(isSame)?.settings.attributes?.isPublic) return row;
    const { isPublic: _, ...attributes } = row.settings.attributes!;
    this.omitted.grants++;
    this.withheld.add(row, WITHHELD);
    return { ...row, settings: { ...row.settings, attributes } };
  }

  /** Returns no rows if the deciding backup has the account without this record, and null if no backup decides. */
  private async laterRows(key: ObjectKey, isSame: (row: StoredRow) => boolean): Promise<StoredRow[] | null> {
    for (const backup of this.backups) {
      const rows = backup.accounts.has(key.account) ? await backup.rowsOf(key) : null;
      if (rows !== null) return rows.some(isSame) ? rows : [];
    }
    return null;
  }
}

/** A restore must not undo the end of a public link, or the change of its expiry, that a later backup records. */
import { collect } from '../../base/index.ts';
import type { TargetContext } from '../context.ts';
import { rangeOf } from './parts.ts';
import type { RowOf, Rows } from './rows.ts';
import { StoredObjects } from './stored-objects.ts';

/** The kind and the expiry of a stored link are suffixes of its token. */
const tokenOf = (link: string): string => link.split('.')[0]!;

export class LaterLinks {
  /** The number of links that `filter` has removed. */
  ended = 0;
  private readonly backups: { readonly parts: readonly string[]; stored?: StoredObjects }[];
  private readonly context: TargetContext;

  /** `laterParts` has the newest backup first. */
  constructor(laterParts: readonly (readonly string[])[], context: TargetContext) {
    this.backups = laterParts.map((parts) => ({ parts }));
    this.context = context;
  }

  /** A share row stays without its link, because its bucket counts it. */
  async *filter(rows: Rows): Rows {
    let bucket: { readonly row: RowOf<'bucket'>; links?: Promise<Map<string, string> | null> } | undefined;
    for await (const row of rows) {
      if (row.kind === 'bucket') bucket = { row };
      if (row.kind !== 'share' || row.path.link === '' || bucket === undefined) {
        yield row;
        continue;
      }
      bucket.links ??= this.readLinks(bucket.row);
      const links = await bucket.links;
      const link = links === null ? row.path.link : (links.get(tokenOf(row.path.link)) ?? '');
      if (link === '') this.ended++;
      yield { ...row, path: { ...row.path, link } };
    }
  }

  /** Returns the links by token from the newest backup that has this bucket with all its shares, or null. */
  private async readLinks(bucket: RowOf<'bucket'>): Promise<Map<string, string> | null> {
    for (const backup of this.backups) {
      backup.stored ??= await StoredObjects.open(backup.parts, this.context);
      const rows = await collect(backup.stored.rows([rangeOf(bucket)]));
      const later = rows.find((row) => row.kind === 'bucket');
      const shares = rows.filter((row) => row.kind === 'share');
      if (later?.settings.createdAtMs === bucket.settings.createdAtMs && later.shares === shares.length)
        return new Map(shares.map(({ path }) => [tokenOf(path.link), path.link]));
    }
    return null;
  }
}

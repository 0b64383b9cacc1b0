/** The shared paths of a bucket, as its listing has them. It needs no browser. */
import { listPages, type Session } from '../../../../object-client/protocol.ts';
import type { ShareRow } from '../../../../object-client/share-requests.ts';
import type { Place } from '../places.ts';

export type Shares = ReadonlyMap<string, ShareRow>;

export async function readShares(session: Session, { account, bucket }: Place, prefix: string): Promise<Shares> {
  const shares = new Map<string, ShareRow>();
  for await (const { rows } of listPages<ShareRow>(session, bucket, [account, bucket], { shared: '', prefix }))
    for (const row of rows) shares.set(row.name, row);
  return shares;
}

/** Returns the shared paths at and above a name, nearest first. */
export function sharesAbove<Row>(shares: ReadonlyMap<string, Row>, name: string): Row[] {
  const rows: Row[] = [];
  for (let path = name; path !== ''; path = path.replace(/(\/|[^/]+)$/, '')) {
    const row = shares.get(path);
    if (row !== undefined) rows.push(row);
  }
  return rows;
}

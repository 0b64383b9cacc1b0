/** Paginates volumes or snapshots over the admin API's listing, which mixes both. */
import { status } from '@grpc/grpc-js';
import type { VolumeView } from '../../api/admin.ts';
import type { AdminRequest } from '../../api/client/client.ts';
import { StatusError } from './errors.ts';

/** The admin API's maximum page size. */
const PAGE = 1000;
/** Prefix of this driver's tokens. No volume name contains it. */
const TOKEN_PREFIX = '/';

export interface ListRequest {
  readonly maxEntries: number;
  readonly startingToken: string;
}

/**
 * Returns one page. `origin` limits it to the children of one volume or snapshot. `fields` must include the name and
 * the kind.
 */
export async function list(
  api: AdminRequest,
  kind: VolumeView['kind'],
  { maxEntries, startingToken }: ListRequest,
  filter: { origin?: string | undefined; fields?: string } = {},
): Promise<{ found: VolumeView[]; nextToken: string }> {
  if (startingToken !== '' && !startingToken.startsWith(TOKEN_PREFIX)) {
    throw new StatusError(
      status.ABORTED,
      `'${startingToken}' is not a token of this driver: restart the listing without a token`,
    );
  }
  const wanted = maxEntries || Number.POSITIVE_INFINITY;
  const found: VolumeView[] = [];
  let after = startingToken.slice(TOKEN_PREFIX.length);
  for (;;) {
    const page = await api('listVolumes', { query: { ...filter, limit: PAGE, after: after || undefined } });
    for (const each of page.filter((view) => view.kind === kind)) {
      if (found.length === wanted) return { found, nextToken: `${TOKEN_PREFIX}${found.at(-1)?.name}` };
      found.push(each);
    }
    if (page.length < PAGE) return { found, nextToken: '' };
    after = page.at(-1)?.name ?? '';
  }
}

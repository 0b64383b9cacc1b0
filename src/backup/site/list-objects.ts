/** Lists the objects that a restore with the same run, time and cluster would find. */
import type { ObjectListing, ObjectListingRequest } from '../../api/backups/backed-up-objects.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterContext, TargetContext } from '../context.ts';
import { listRows, parseListingPath } from '../objects/listing.ts';
import { StoredObjects } from '../objects/stored-objects.ts';
import { contentsOf } from './contents.ts';
import { chooseSource } from './source.ts';

export async function listObjects(
  request: ObjectListingRequest,
  context: TargetContext & Partial<Pick<ClusterContext, 'client'>>,
): Promise<ObjectListing> {
  const { account } = parseListingPath(request.path);
  const { client, signal, target } = context;
  // Without a node, a target with several clusters needs `cluster`.
  const node = await client?.request('identity', {}, { signal }).catch(() => null);
  const source = await chooseSource(request, node?.clusterId ?? null, context);
  const { site, objects } = contentsOf(source);
  if (site === null || objects === null || (account !== '' && !objects.accounts.has(account))) {
    const subject = site === null ? target.name : `run ${site.view.id}`;
    throw new ArchipelagoError('not-found', `${subject} has no objects${account && ` of account '${account}'`}`, {
      hint: 'only backups with --all have objects; `archipelago backup runs` lists them, for --run or --at',
    });
  }
  const { id, clusterId, startedAt } = site.view;
  const warnings = [...source.warnings];
  if (site.view.objects === null)
    warnings.push(`run ${id} has no complete backup of the objects, so some or all are listed as of ${objects.at}`);
  const stored = await StoredObjects.open(objects.parts, { ...context, onWarning: (text) => warnings.push(text) });
  return { run: { id, clusterId, startedAt }, ...(await listRows(request, objects.accounts, stored)), warnings };
}

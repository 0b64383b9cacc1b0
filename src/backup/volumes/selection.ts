/** Finds the backups that `latest:VOLUME` or a group stands for. Several clusters and tenants may share a target. */
import { BACKUP_ID } from '../../api/backups/views.ts';
import { ACCOUNT_LABEL, ArchipelagoError } from '../../base/index.ts';
import type { ClusterContext, TargetContext } from '../context.ts';
import { groupKeyOf, hasGoodData } from '../groups.ts';
import { handleOf } from '../handles.ts';
import { listHeaders } from '../history/list.ts';
import { describeDated, isFarBehind, predates, warnOfDates } from '../history/order-doubts.ts';
import { isBackupOf, predecessorsOf } from '../history/succession.ts';
import { type Header, readHeader } from '../manifest.ts';
import { hasCode, isUnreadable, noSuchBackup } from '../target/errors.ts';
import { findCurrentHistory } from './current-history.ts';

export const LATEST = 'latest:';
const MAX_NAMED = 5;

interface Criteria {
  /** Chooses among the tenants that have used a volume name. */
  readonly account?: string | undefined;
  readonly acceptLoss?: boolean | undefined;
}

export interface Selection {
  readonly headers: Header[];
  readonly warnings: string[];
}

/** Without a client, no cluster is preferred. */
type SelectionContext = TargetContext & Partial<Pick<ClusterContext, 'client'>>;
type Listing = Awaited<ReturnType<typeof listHeaders>>;

export async function selectBackup(id: string, criteria: Criteria, context: SelectionContext): Promise<Selection> {
  if (id.startsWith(LATEST))
    return selectLatest(id.slice(LATEST.length), await listBackups(context), criteria, context);
  const header = await readHeader(context.target, id);
  if (header === null || (header.part ?? 'snapshot') !== 'snapshot') throw noSuchBackup(context.target, id);
  return { headers: [header], warnings: [] };
}

/** `group` is the id of a group, the suffix of its snapshots, the backup id of a member, or `latest:VOLUME`. */
export async function selectGroup(group: string, criteria: Criteria, context: SelectionContext): Promise<Selection> {
  const listing = await listBackups(context);
  const grouped = listing.headers.filter((header) => header.group);
  const isNamed = (header: Header) =>
    header.id === group || header.group!.id === group || header.snapshotName?.endsWith(`@${group}`);
  const { headers: named, warnings } = group.startsWith(LATEST)
    ? await selectLatest(group.slice(LATEST.length), { ...listing, headers: shareDamage(grouped) }, criteria, context)
    : { headers: grouped.filter(isNamed), warnings: [] as string[] };
  const groups = newestBy(named, groupKeyOf);
  if (groups.length === 0) {
    const subject = BACKUP_ID.test(group) ? `with the backup ${group}` : `'${group}'`;
    throw new ArchipelagoError('not-found', `there is no group ${subject} in ${context.target.name}`, {
      hint: 'list the groups with `archipelago backup ls`',
    });
  }
  if (groups.length > 1) throw ambiguous(`several groups match '${group}'`, groups);
  const members = grouped.filter((header) => groupKeyOf(header) === groupKeyOf(groups[0]!));
  const headers = newestBy(
    [...members.filter((each) => !hasGoodData(each)), ...members.filter(hasGoodData)],
    ({ snapshotId }) => snapshotId,
  );
  const expected = Math.max(...members.map((header) => header.group!.members));
  if (headers.length < expected) {
    const message = `only ${headers.length} of the ${expected} volumes of group '${group}' have a readable backup`;
    const hint = 'choose another group, or restore these volumes with --i-accept-loss';
    if (!criteria.acceptLoss) throw new ArchipelagoError('not-found', message, { hint });
    warnings.push(message);
  }
  return { headers, warnings };
}

/** Marks all members of a group in which a snapshot has only backups of damaged data. */
function shareDamage(grouped: readonly Header[]): Header[] {
  const keyOf = (header: Header) => `${groupKeyOf(header)}/${header.snapshotId}`;
  const good = new Set(grouped.filter(hasGoodData).map(keyOf));
  const damaged = new Map(grouped.filter((each) => !good.has(keyOf(each))).map((each) => [groupKeyOf(each), each]));
  return grouped.map((header) => ({ ...header, sourceDamage: damaged.get(groupKeyOf(header))?.sourceDamage }));
}

/** Orders the backups by the instant of their data, because an old snapshot can have a recent backup. */
async function listBackups(context: SelectionContext): Promise<Listing> {
  const listing = await listHeaders(context);
  const headers = listing.headers.filter(({ part }) => part === undefined);
  return { ...listing, headers: listing.timeline.sortByData(headers) };
}

async function selectLatest(name: string, listing: Listing, criteria: Criteria, context: SelectionContext) {
  const { client } = context;
  const clusterId = (await client?.request('identity'))?.clusterId;
  const all = listing.headers.filter(({ volume }) => volume === name);
  const current = client && (await findCurrentHistory(all, clusterId!, { ...context, client }));
  const named = current ?? all;
  const identityOf = (header: Header) => handleOf(header.clusterId, header.volumeId);
  // A volume that has backups after the first one of its restored copy is still in use, as during a recovery drill.
  const isReplaced = (header: Header) => {
    const successors = named.filter(
      (each) =>
        predecessorsOf(each.settings).some((source) => isBackupOf(header, source)) &&
        !listing.timeline.isRestoredSnapshot(each),
    );
    const [first] = successors;
    if (first === undefined) return false;
    // The successor of a successor shows that the other site's volume was no drill.
    if (successors.some((each) => each.clusterId === header.clusterId && each.settings?.predecessors)) return true;
    return first.settings?.restoredFrom?.backup === header.id || listing.timeline.compareData(first, header) > 0;
  };
  let volumes = newestBy(named, identityOf);
  const prefer = (test: (header: Header) => boolean) => {
    if (volumes.some(test)) volumes = volumes.filter(test);
  };
  prefer((header) => header.clusterId === clusterId);
  prefer((header) => !isReplaced(header));
  if (criteria.account !== undefined) prefer(({ labels }) => labels[ACCOUNT_LABEL] === criteria.account);
  const ownerOf = (each: Header) => [each.clusterId, each.labels[ACCOUNT_LABEL], each.settings?.accountId].join();
  const owners = newestBy(volumes, ownerOf);
  if (owners.length > 1) throw ambiguous(`several clusters or tenants have backups of a volume '${name}'`, owners);
  const [latest] = owners;
  const warnings = await checkUnreadable(name, latest, listing, criteria, context);
  if (latest === undefined)
    throw new ArchipelagoError('not-found', `there is no matching backup of '${name}' in ${context.target.name}`, {
      hint: 'list them with `archipelago backup ls`',
    });
  const account = latest.labels[ACCOUNT_LABEL];
  if (account && criteria.account !== undefined && account !== criteria.account)
    throw ambiguous(`the volume '${name}' did not belong to account '${criteria.account}'`, owners);
  if (current && latest !== all.at(-1))
    warnings.push(`the newer backup ${all.at(-1)!.id} has writes that '${name}' did not receive before its promotion`);
  else if (latest !== named.at(-1))
    warnings.push(`the newer backup ${named.at(-1)!.id} of a volume '${name}' is from another cluster or tenant`);
  warnings.push(
    ...warnOfDates(named.slice(0, named.indexOf(latest) + 1).filter((each) => each.clusterId === latest.clusterId)),
  );
  const isAlternative = (each: Header) => identityOf(each) === identityOf(latest) && ownerOf(each) === ownerOf(latest);
  const chosen = criteria.acceptLoss ? latest : (named.filter(isAlternative).findLast(hasGoodData) ?? latest);
  if (isFarBehind(chosen, latest))
    throw new ArchipelagoError(
      'conflict',
      `the last good data of '${name}' is in ${describeDated(chosen)}, and the much newer ${describeDated(latest)} ` +
        `has damaged data: ${latest.sourceDamage}`,
      { hint: 'choose one of them by its id' },
    );
  if (chosen.snapshotId !== latest.snapshotId)
    warnings.push(
      `${describeDated(chosen)} is the last good one of '${name}'; the newer ${describeDated(latest)} has damaged ` +
        `data, and is used by its id: ${latest.sourceDamage}`,
    );
  return { headers: [chosen], warnings };
}

/** Throws if a damaged manifest may be the one that was meant. Returns warnings. */
async function checkUnreadable(
  name: string,
  latest: Header | undefined,
  { unreadable }: Listing,
  { acceptLoss }: Criteria,
  { target }: SelectionContext,
): Promise<string[]> {
  const warnings: string[] = [];
  for (const { id, problem } of unreadable) {
    const header = await readHeader(target, id).catch((error: unknown) => {
      if (!isUnreadable(error) && !hasCode(error, 'io-error')) throw error;
      return null;
    });
    if (header !== null && header.volume !== name) continue;
    if (latest && (await predates(target, id, latest))) continue;
    const message = `backup ${id} may be the latest of '${name}', but ${problem}`;
    const hint = latest ? `the latest readable one is ${latest.id}; restore it by this id` : 'repair the manifest';
    // A readable header is that of an unfinished backup.
    if (header === null && !(acceptLoss && latest)) throw new ArchipelagoError('corrupt', message, { hint });
    warnings.push(message);
  }
  return warnings;
}

/** Keeps the last header of each key, and their order. */
function newestBy(headers: readonly Header[], keyOf: (header: Header) => string): Header[] {
  const newest = new Map(headers.map((header) => [keyOf(header), header]));
  return headers.filter((header) => newest.get(keyOf(header)) === header);
}

function ambiguous(message: string, candidates: readonly Header[]): ArchipelagoError {
  const choices = candidates.slice(-MAX_NAMED).map(({ id, clusterId, labels, snapshotAt }) => {
    const account = labels[ACCOUNT_LABEL] ? `, account ${labels[ACCOUNT_LABEL]}` : '';
    return `${id} (${snapshotAt}, cluster ${clusterId}${account})`;
  });
  return new ArchipelagoError('conflict', message, { hint: `use a backup id: ${choices.join(', ')}` });
}

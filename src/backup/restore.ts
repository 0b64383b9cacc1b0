/**
 * Restores a backup, or those of a group snapshot, as new volumes. The node hides them until all are complete, and
 * removes them on any failure.
 */
import type { VolumeView } from '../api/admin.ts';
import type { LostRange, RestoredVolume } from '../api/backups/restore-views.ts';
import { ACCOUNT_LABEL, ArchipelagoError, refusePadded, refusePaddedSuffix } from '../base/index.ts';
import type { ClusterContext } from './context.ts';
import { refusePlainStore } from './encrypted-source.ts';
import type { Header } from './manifest.ts';
import { withRestoreLease } from './restore-leases.ts';
import { salvaging } from './salvage/salvage.ts';
import { damageWarnings, refuseSourceDamage, unsyncedWarnings } from './source-damage.ts';
import { RestoreClasses } from './volumes/classes.ts';
import { type HiddenVolume, withHiddenVolume } from './volumes/hidden-volume.ts';
import { describeBackup } from './volumes/items.ts';
import { requireManifest } from './volumes/reading.ts';
import { LATEST, type Selection, selectBackup, selectGroup } from './volumes/selection.ts';
import {
  type ChosenSettings,
  checkCoverage,
  checkWriters,
  chooseSettings,
  type SettingsRequest,
} from './volumes/settings.ts';

interface RestoreOptions extends SettingsRequest {
  /** Takes names that are reserved for the clients of renamed volumes. */
  readonly force?: boolean | undefined;
  /** Accepts a plain store for the backup of an encrypted one. */
  readonly allowPlain?: boolean | undefined;
  /** Default: the storage class that the backup records. */
  readonly class?: string | undefined;
}

export interface RestoreRequest extends RestoreOptions {
  /** A backup id, or `latest:VOLUME`. */
  readonly id: string;
  readonly name: string;
}

export interface GroupRestoreRequest extends RestoreOptions {
  readonly group: string;
  /** Is appended to the name of each volume. */
  readonly suffix?: string | undefined;
}

interface GroupMember extends ChosenSettings {
  readonly header: Header;
  lostRanges: LostRange[];
}

type OpenGroupMember = GroupMember & { readonly hidden: HiddenVolume };

export async function restoreBackup(request: RestoreRequest, outer: ClusterContext): Promise<RestoredVolume> {
  const context = salvaging(request, outer);
  await context.target.identity.read();
  const selection = await selectBackup(request.id, request, context);
  const { volume, snapshotName } = selection.headers[0]!;
  if (request.name !== volume && request.name !== snapshotName) refusePadded('the name', request.name);
  return (await restoreSelection(request.id, selection, () => request.name, request, context))[0]!;
}

export async function restoreGroup(request: GroupRestoreRequest, outer: ClusterContext): Promise<RestoredVolume[]> {
  const context = salvaging(request, outer);
  const { group, suffix = '' } = request;
  refusePaddedSuffix(suffix);
  const selection = await selectGroup(group, request, context);
  return restoreSelection(group, selection, ({ volume }) => volume + suffix, request, context);
}

async function restoreSelection(
  selector: string,
  { headers, warnings }: Selection,
  nameOf: (header: Header) => string,
  options: RestoreOptions,
  context: ClusterContext,
): Promise<RestoredVolume[]> {
  await refusePlainStore(headers, options, context);
  const descriptions = headers.map(describeBackup);
  const classes = await RestoreClasses.read(options.class, descriptions, context);
  classes.refuseMissing(descriptions);
  const members: GroupMember[] = [];
  for (const header of headers) {
    if (!options.acceptLoss) refuseSourceDamage(header);
    const chosen = await chooseSettings(header, nameOf(header), options, context);
    if (selector.startsWith(LATEST) && options.account !== undefined) {
      if (ACCOUNT_LABEL in header.labels)
        chosen.settings.accountId = await requireSameTenant(header, options.account, context);
      else chosen.warnings.push(`backup ${header.id} has no account; check that it belongs to '${options.account}'`);
    }
    chosen.warnings.push(...damageWarnings(header), ...unsyncedWarnings(header));
    members.push({ ...chosen, header, lostRanges: [] });
  }
  members[0]!.warnings.unshift(...warnings);
  // All names are reserved before any data is read.
  const open = (opened: readonly OpenGroupMember[]): Promise<RestoredVolume[]> => {
    const member = members[opened.length];
    if (member === undefined) return fillAndPublish(opened, options, context);
    const { id, size, blockSize } = member.header;
    const { account, force } = options;
    const className = classes.classOf(descriptions[opened.length]!);
    const body = { name: member.settings.name, size, blockSize, account, force, class: className };
    const onProgress = ({ doneBytes }: { doneBytes: number }) =>
      context.onProgress?.({ doneBytes: dataBytesOf(opened) + doneBytes, totalBytes: dataBytesOf(members) });
    return withRestoreLease(id, context, () =>
      withHiddenVolume(body, { ...context, onProgress }, (hidden) => open([...opened, { ...member, hidden }])),
    );
  };
  return open([]);
}

/**
 * Volume and account names are reused, so only the account's id proves that the data is that tenant's. Returns the id,
 * which the publication compares again.
 */
async function requireSameTenant(header: Header, name: string, { client, signal }: ClusterContext): Promise<string> {
  const accountId = header.settings?.accountId;
  if (accountId) {
    const body = { accounts: [{ name, accountId }], dryRun: true };
    const [account] = await client.request('restoreAccounts', { body }, { signal });
    if (account?.state === 'present') return accountId;
  }
  const message = `the latest backup of '${header.volume}' may not belong to the present tenant of account '${name}'`;
  throw new ArchipelagoError('conflict', message, { hint: `if it does, use the backup id ${header.id}` });
}

const dataBytesOf = (members: readonly GroupMember[]) => members.reduce((sum, { header }) => sum + header.dataBytes, 0);

async function fillAndPublish(members: readonly OpenGroupMember[], options: RestoreOptions, context: ClusterContext) {
  for (const member of members) {
    const manifest = await requireManifest(context.target, member.header.id);
    if (manifest.salvaged) member.warnings.push(manifest.salvaged.warning);
    member.lostRanges = (await member.hidden.fill(manifest, options.acceptLoss === true)).lostRanges;
  }
  for (const { hidden } of members) await hidden.complete();
  const views = await publish(members, context);
  const results = members.map(
    async ({ header, lostRanges, omitted, schedules, warnings, settings }, place): Promise<RestoredVolume> => {
      const view = views[place]!;
      warnings.push(...checkWriters(settings, view), ...(await checkCoverage(view, context)));
      return Object.assign(view, { backup: header.id, lostRanges, omitted, ...(schedules && { schedules }), warnings });
    },
  );
  return Promise.all(results);
}

function publish(open: readonly OpenGroupMember[], { client }: ClusterContext): Promise<VolumeView[]> {
  const members = open.map((each) => ({ ...each.settings, id: each.hidden.id, hasLoss: each.lostRanges.length > 0 }));
  return client.request('publishRestore', { body: { members } });
}

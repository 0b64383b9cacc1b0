/** `archipelago share ls`. Its implementation is imported lazily. */
import type { Command } from 'commander';
import { describeAccess, describeCause, describeLimits, describeReader } from '../../../base/index.ts';
import type { Group } from '../../../object-client/groups.ts';
import type { ShareListing } from '../../../object-client/share-listing.ts';
import type { Share } from '../../../object-client/share-requests.ts';
import { table } from '../../../terminal/output.ts';
import { formatTime } from '../../../terminal/times.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { CREDENTIALS, connected } from './session.ts';

export function addListCommand(share: Command, session: CliSession): void {
  addLeaf(share, session, {
    usage: 'ls',
    summary: 'List who can read your objects, and what is shared with you',
    details: `It covers shares, groups, public URLs, ACLs, policies and temporary URL keys. ${CREDENTIALS}`,
    local: true,
    examples: ['share ls'],
    async run({ clock }) {
      const { listShares } = await import('../../../object-client/share-listing.ts');
      const listed = await connected(clock, listShares);
      return { json: listed, text: formatListing(listed, clock.wallMs()) };
    },
  });
}

export function formatListing(
  { shared, sharedWithMe, groups, access, unlisted }: ShareListing,
  wallMs: number,
): string {
  const [others, received] = [accessRows(access ?? []), sharedWithMe.map(({ path, access }) => [path, access])];
  const tables = [
    shared.length > 0 && shareTable(shared, wallMs) + accountNote(access ?? []),
    others.length > 0 && table(['OTHER ACCESS', 'WHO', 'CAN', 'THROUGH'], others),
    received.length > 0 && table(['SHARED WITH YOU', 'ACCESS'], received),
    groups.length > 0 && groupTable(groups),
  ];
  const gaps = unlisted.map((gap) => `Not listed: ${gap}.`).join('\n');
  const nothing = gaps ? 'The list is empty, but not complete.' : 'Nothing is shared by you or with you.';
  return [tables.filter(Boolean).join('\n\n') || nothing, gaps].filter(Boolean).join('\n\n');
}

function accountNote(access: NonNullable<ShareListing['access']>): string {
  const kinds = access.flatMap(({ readers }) => readers.flatMap(({ cause, kind }) => (cause === 'share' ? kind : [])));
  if (kinds.includes('admins')) return '\nAn account stands for its admins.';
  return kinds.includes('account') ? '\nAn account stands for all its users, until the upgrade is finished.' : '';
}

/** The table of shares has the rest, but cannot show what a policy takes from them. */
function accessRows(access: NonNullable<ShareListing['access']>): string[][] {
  return access.flatMap(({ path, readers, denied, isOldVersion }) => {
    const others = readers.filter(({ cause, limits }) => (cause !== 'share' && cause !== 'link') || limits);
    const when = isOldVersion ? ' (once an old version is current again)' : '';
    return [
      ...others.map((each) => [each, describeAccess(each) + describeLimits(each) + when] as const),
      ...denied.map((each) => [each, 'nothing (denied by the bucket policy)'] as const),
    ].map(([reader, rights]) => [path, describeReader(reader), rights, describeCause(reader)]);
  });
}

export const listText = (names: readonly string[]) => names.join(', ') || '-';

function cellsOf({ path, read, write, publicUrl }: Share): string[] {
  return [path, listText(read), listText(write), publicUrl ?? '-'];
}

export function expiryText({ publicUrl, publicExpiresAt: time }: Share, wallMs: number): string {
  if (time === undefined) return publicUrl === null ? '-' : 'never';
  return Date.parse(time) <= wallMs ? `${formatTime(time)} (expired)` : formatTime(time);
}

function shareTable(shares: readonly Share[], wallMs: number): string {
  const header = ['SHARED BY YOU', 'READ', 'WRITE', 'PUBLIC URL'];
  if (!shares.some(({ publicExpiresAt }) => publicExpiresAt)) return table(header, shares.map(cellsOf));
  return table(
    [...header, 'URL EXPIRES'],
    shares.map((share) => [...cellsOf(share), expiryText(share, wallMs)]),
  );
}

export function groupTable(groups: readonly Group[]): string {
  return table(
    ['GROUP', 'MEMBERS'],
    groups.map(({ name, members }) => [name, listText(members)]),
  );
}

/** Checks the names that a request adds to a share or a group. Present entries pass, so revoking always works. */
import type { Headers } from '../core/records.ts';
import { GROUP_HEADER, groupNamesOf, groupsOf, parseEntry, type RequestedGrant } from '../sharing/grants.ts';
import type { RequestContext } from './context.ts';

/** The entries of the share that decides for the path count as present, because a share inside it repeats them. */
export async function checkShareEntries(context: RequestContext, grants: readonly RequestedGrant[] = []) {
  const { core, principal, resource } = context;
  const { identity } = principal;
  const named = grants.flatMap(({ text }) => (parseEntry(text) === null ? [] : text));
  // The operation refuses a client that may not share.
  if (named.length === 0 || core.credentialService === undefined || identity === null || identity.isMember) return;
  // The context of a copy is that of its source, which may be in another account.
  const account = identity.isOperator ? resource.account : identity.account;
  const place = account === resource.account ? resource : { account, container: null, name: null };
  const found = await core.index.lookShared({ ...place, reader: null });
  const shareEntries = named.filter((text) => !found.sharing?.share?.grants.some((grant) => grant.text === text));
  if (shareEntries.length === 0) return;
  const groups = groupNamesOf(found.account?.headers ?? {});
  await core.credentialService.people.checkGrantees({ account, groups, shareEntries, groupMembers: [], newGroups: [] });
}

/** `change` is a change of the account's metadata. */
export async function checkGroups({ core, resource, found }: RequestContext, change: Headers): Promise<void> {
  const before = found.account?.headers ?? {};
  const changed = groupsOf(change).filter(([, members]) => members !== '');
  const groupMembers = changed.flatMap(([header, members]) =>
    members.split(',').filter((member) => !before[header]?.split(',').includes(member)),
  );
  if (groupMembers.length === 0) return;
  const newGroups = changed.flatMap(([header]) => (header in before ? [] : header.slice(GROUP_HEADER.length)));
  const query = { account: resource.account, groups: groupNamesOf(before), shareEntries: [], groupMembers, newGroups };
  await core.credentialService?.people.checkGrantees(query);
}

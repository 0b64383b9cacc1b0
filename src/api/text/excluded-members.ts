/** The text about the members who lose access at the end of an upgrade. */
import type { Output } from '../admin.ts';

/** Returns lines. */
export function describeExcludedMembers(members: Output<'upgradePlan'>['excludedMembers']): string[] {
  if (members?.length === 0 || members === undefined) return [];
  const rule = 'From feature level 8, a share with an account reaches only its admins.';
  if (members === null) return [rule, 'The members who lose access are unknown: the object index did not respond.'];
  return [
    `${rule} These members lose access:`,
    ...members.map(({ account, user, sharedBy }) => `  ${account}:${user}, to shares of ${sharedBy.join(', ')}`),
    'To keep it, the sharing account must add ACCOUNT:USER to the share or its group.',
  ];
}

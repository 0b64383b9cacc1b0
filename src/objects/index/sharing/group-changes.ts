/**
 * Removes the entries of a group that does not exist from the shares of its account: when the group is removed, and
 * again before its name is used. The second time also covers an interruption, and the removal of a group's last member.
 */
import type { Attempt, Request } from '../../calls.ts';
import { accountOf } from '../../codec.ts';
import { accountKey, audienceKey, parseAudienceKey } from '../../core/keys.ts';
import { GROUP_HEADER, groupsOf } from '../../sharing/grants.ts';
import { countedAudiences, ENDED } from '../../sharing/records.ts';
import { changeAccount } from '../container-changes.ts';
import type { ObjectService } from '../object-service.ts';
import { noteRevocation } from '../revocations.ts';
import { entryPages } from '../scans.ts';
import { removeAudience } from './share-steps.ts';

export async function changeAccountAndGroups(
  service: ObjectService,
  request: Request<'changeAccount'>,
  attempt: Attempt | null,
) {
  const { account, headers, revokes } = request;
  // Only a tenant's request has `revokes`. A restore returns a group to its shares.
  const groups = revokes ? groupsOf(headers) : [];
  for (const [header, members] of groups) if (members !== '') await removeEntries(service, account, header);
  const { steps, clock } = service;
  const refused = await steps.run(attempt, [accountKey(account)], (step) => changeAccount(step, clock, request));
  for (const [header, members] of groups) if (members === '') await removeEntries(service, account, header);
  return refused;
}

async function removeEntries({ options: { table }, shares, clock }: ObjectService, account: string, header: string) {
  const key = accountKey(account);
  if (accountOf(await table.get(key))?.headers[header] !== undefined) return;
  const group = `@${header.slice(GROUP_HEADER.length)}`;
  for (const audience of [group, ENDED + group])
    for await (const page of entryPages(table, audienceKey(audience, { account, container: '' })))
      for (const place of page.map((entry) => parseAudienceKey(entry.key))) {
        const paths = (await shares.queries.pathsOf(place)).filter((path) => countedAudiences(path).has(audience));
        await shares.inBatches(place, paths, (step, path) => {
          // Another request may have created the group since, and shared with it.
          if (accountOf(step.get(key))?.headers[header] !== undefined) return;
          removeAudience(step, clock, path, audience);
          // A restore must not return the entry to the next group.
          noteRevocation(step, clock, place, 'share');
        });
      }
}

/** What earlier restores have left in this cluster, and its replacement by a newer backup. */
import { accountName, flag, volumeName } from '../fields.ts';
import type { Infer, Operations, Zod } from '../operation.ts';
import { recordId } from '../volumes/descriptions.ts';
import { MAX_SITE_BATCH, restoredSetting, siteAccount, siteToken, siteUser } from './site-state.ts';

const origin = (z: Zod) => ({
  clusterId: z.string().max(255).describe('the backed-up cluster'),
  backupAt: z.iso.datetime().describe('what is older than this came from that cluster'),
});

const replacement = (z: Zod) => ({
  replaces: flag(z, 'update what is older; without it, that is a conflict'),
  dryRun: flag(z, 'change nothing'),
});

export type SiteCopies = Infer<typeof siteCopies>;
const siteCopies = (z: Zod) =>
  z.object({
    accounts: z.array(z.object({ name: z.string(), ...origin(z) })),
    awaitsConfirmation: z.boolean().describe('an earlier site restore is unconfirmed'),
  });

export const copyOperations = {
  describeCopies: {
    route: 'GET /v1/site/copies',
    summary: 'List the accounts that were restored from other clusters',
    response: siteCopies,
  },
  markAccountCopies: {
    route: 'POST /v1/site/copies',
    summary: 'Record the backup from which accounts were restored',
    body: (z) => z.strictObject({ accounts: z.array(siteAccount(z).extend(origin(z))).max(MAX_SITE_BATCH) }),
    response: (z) => z.object({ count: z.number() }),
  },
  updateOlderUsers: {
    route: 'POST /v1/site/copies/users',
    summary: 'Compare the present users of an account with a backup, and return those that are older',
    body: (z) =>
      z.strictObject({
        account: accountName(z),
        copyAt: z.iso.datetime().nullable().describe('the earlier backup from which the account was restored'),
        users: z.array(siteUser(z)).max(MAX_SITE_BATCH),
        allNames: z.array(z.string().max(64)).optional().describe('the older users that it lacks lose their keys'),
        ...replacement(z),
      }),
    response: (z) => z.array(restoredSetting(z)),
  },
  updateOlderTokens: {
    route: 'POST /v1/site/copies/tokens',
    summary: 'Return the restored API tokens that a newer backup lacks',
    body: (z) =>
      z.strictObject({
        backupAt: z.iso.datetime(),
        tokenIds: z.array(siteToken(z).shape.tokenId).max(MAX_SITE_BATCH).describe('those of the backup'),
        ...replacement(z),
      }),
    response: (z) => z.array(restoredSetting(z)),
  },
  setAsideCopy: {
    route: 'POST /v1/site/copies/volumes',
    summary: 'Rename a restored volume or snapshot, and mark it as replaced',
    body: (z) =>
      z.strictObject({
        id: recordId(z),
        name: volumeName(z).describe('its new name'),
        successor: z.strictObject({ name: volumeName(z), handle: z.string().max(255) }),
      }),
    response: (z) => z.object({ name: z.string() }),
  },
} as const satisfies Operations;
